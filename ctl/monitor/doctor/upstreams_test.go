package doctor

import (
	"strings"
	"testing"

	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

func TestNamesOfUpstreamsThatLeadNowhere(t *testing.T) {
	f := healthy()
	f.Upstreams = []*state.Parameter{
		{Vhost: "/", Component: parameter.ComponentUpstream, Name: "paris"},
		{Vhost: "other", Component: parameter.ComponentUpstream, Name: "berlin"},
		{Vhost: "/", Component: parameter.ComponentUpstreamSet, Name: "right", Value: `[{"upstream":"paris"}]`},
		{Vhost: "/", Component: parameter.ComponentUpstreamSet, Name: "misspelt", Value: `[{"upstream":"paris"},{"upstream":"pariss"}]`},
	}
	for definition, want := range map[string]string{
		`{"federation-upstream":"paris"}`:          "",
		`{"federation-upstream":"berlin"}`:         "no federation-upstream named 'berlin'",
		`{"federation-upstream-set":"right"}`:      "",
		`{"federation-upstream-set":"all"}`:        "",
		`{"federation-upstream-set":"paris"}`:      "no federation-upstream-set named 'paris'",
		`{"federation-upstream-set":"misspelt"}`:   "no federation-upstream named 'pariss'",
		`{"federation-upstream-pattern":"^par"}`:   "",
		`{"federation-upstream-pattern":"^ber"}`:   "matches the pattern '^ber'",
		`{"federation-upstream-pattern":"^right"}`: "matches the pattern '^right'",
		`{"max-length":1}`:                         "",
	} {
		keys, err := policy.Parse(definition, false)
		if err != nil {
			t.Fatal(err)
		}
		e := &examination{Facts: f}
		e.missingUpstream(&state.Policy{Vhost: "/", Name: "p", Definition: keys})
		silent := want == "" && len(e.found) == 0
		named := want != "" && len(e.found) == 1 && strings.Contains(e.found[0].Cause, want)
		if !silent && !named {
			t.Errorf("%s: found %+v, want %q", definition, e.found, want)
		}
	}
}
