package doctor

import (
	"strings"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/metadata/base/must"
	"warren/metadata/policy"
	"warren/metadata/state"
)

func TestExchangeWhosePolicyIsDisplaced(t *testing.T) {
	const mirrors, federates, alternate = `{"ha-mode":"all"}`, `{"federation-upstream":"u"}`, `{"alternate-exchange":"rest"}`
	for name, c := range map[string]struct {
		own, pattern, other string
		ownFor, otherFor    policy.ApplyTo
		want                string
	}{
		"federation":             {federates, "^orders$", mirrors, "exchanges", "all", "policy 'first' displaces policy 'own', which sets federation"},
		"an alternate exchange":  {alternate, "^orders$", mirrors, "all", "all", "which sets an alternate exchange"},
		"a policy for queues":    {federates, "^orders$", mirrors, "exchanges", "queues", ""},
		"a deliberate choice":    {federates, "^orders$", alternate, "exchanges", "all", ""},
		"another exchange's":     {federates, "^other$", mirrors, "exchanges", "all", ""},
		"the default exchange's": {alternate, "^$", mirrors, "exchanges", "all", ""},
		"federation of queues":   {federates, "^orders$", mirrors, "queues", "all", ""},
		"two for mirroring":      {mirrors, "^orders$", mirrors, "all", "all", ""},
	} {
		brokertest.Run(t, func(t *testing.T) {
			m := brokertest.NewMetadata(t)
			m.Must(&state.DeclareExchange{Vhost: "/", Name: "orders", Type: "topic", Durable: true})
			set := func(name, pattern, definition string, applyTo policy.ApplyTo) {
				keys, err := policy.Parse(definition, false)
				must.Succeed(t, err)
				m.Must(&state.SetPolicy{Policy: state.Policy{Vhost: "/", Name: name, Pattern: pattern, ApplyTo: applyTo, Definition: keys}})
			}
			set("own", c.pattern, c.own, c.ownFor)
			set("first", "^", c.other, c.otherFor)
			f := healthy()
			m.View(func(s *state.State) { f.Policies, f.Exchanges = s.Policies("/", false), s.Exchanges("/") })
			var got string
			for _, finding := range Examine(f).Findings {
				if finding.Kind == "policy_displaced" {
					got = finding.Subjects[0].Name + ": " + finding.Subjects[0].Detail
				}
			}
			if (got == "") != (c.want == "") || !strings.HasSuffix(got, c.want) {
				t.Errorf("%s: the doctor says %q, want %q", name, got, c.want)
			}
		})
	}
}
