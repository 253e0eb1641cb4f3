package analysis

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/queues/harm"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// metadata are those of one node with the queues "from" and "to", after some commands.
func metadata(t *testing.T, commands ...state.Command) *state.State {
	trial, features := state.NewTrial(state.New()), state.SupportedFeatures()
	for _, c := range append([]state.Command{
		&state.InitCluster{ID: "id", User: "guest", Features: features},
		&state.NodeUp{Node: "n", Incarnation: 1, Versions: state.Versions{Features: features}},
		&state.DeclareQueue{Vhost: "/", Name: "from", Durable: true},
		&state.DeclareQueue{Vhost: "/", Name: "to", Durable: true},
	}, commands...) {
		_, err := trial.Do(c)
		must.Succeed(t, err)
	}
	return trial.State()
}

func policyFor(queue, definition string) admin.Definition {
	text := fmt.Sprintf(`{"vhost":"/","name":%q,"pattern":%[1]q,"definition":{%s}}`, queue, definition)
	return admin.Definition{Section: admin.SectionPolicies, JSON: text}
}

// analyse restores policies and the queue "from" into a cluster whose queue "to" has these figures.
func analyse(t *testing.T, s *state.State, to info.Figures, policies ...admin.Definition) admin.BackupDefineResult {
	vhost := admin.Definition{Section: admin.SectionVHosts, JSON: `{"name":"/"}`}
	objects, _, err := catalog.FromDefinitions(append([]admin.Definition{vhost}, policies...), "old")
	must.Succeed(t, err)
	request := admin.BackupDefinitions{Senders: []admin.QueueName{{VHost: "/", Name: "from"}}}
	request.Packed, err = catalog.Pack(objects)
	must.Succeed(t, err)
	request.Origins, err = catalog.Pack([]catalog.Object{{Kind: catalog.Queue, VHost: "/", Name: "from"}})
	must.Succeed(t, err)
	var c Cluster
	c.Figures = func(_ context.Context, all []*state.Queue, row func(*state.Queue, info.Figures) error) (bool, error) {
		for _, q := range all {
			must.Succeed(t, row(q, map[string]info.Figures{"from": {Known: true}, "to": to}[q.Name]))
		}
		return true, nil
	}
	c.Effects = func(_ context.Context, before, after *state.State) []info.Effect {
		return harm.Effects(before, after, func(q *state.Queue) info.Figures {
			return map[string]info.Figures{"from": {Known: true}, "to": to}[q.Name]
		})
	}
	out, _, err := c.Analyse(t.Context(), s.Image(), request)
	must.Succeed(t, err)
	return out
}

func TestPolicyThatEndangersMessagesIsRefused(t *testing.T) {
	five := info.Figures{Known: true, Messages: 5}
	for _, c := range []struct {
		definition string
		figures    info.Figures
		want       string
	}{
		{`"max-length":4`, five, "would drop 1 message of queue 'to' because of max-length"},
		{`"max-length":5`, five, ""},
		{`"max-length":5`, info.Figures{}, "would drop an unknown number of messages"},
		{`"max-length":4,"overflow":"reject-publish"`, five, ""},
		{`"expires":1000`, five, "would delete up to 5 messages"},
		{`"expires":1000`, info.Figures{Known: true}, ""},
	} {
		out := analyse(t, metadata(t), c.figures, policyFor("to", c.definition))
		if got := out.Report.Refusals(); !strings.Contains(got, c.want) || (len(out.Refused) == 0) != (c.want == "") {
			t.Errorf("%s: refused with %q, want %q", c.definition, got, c.want)
		}
	}
}

func TestRoutesOfRestoredMessages(t *testing.T) {
	const direct = `"dead-letter-exchange":"amq.direct","dead-letter-routing-key":`
	bind := &state.Bind{Binding: state.Binding{
		Vhost: "/", Source: "amq.direct", Kind: state.KindQueue, Destination: "to", RoutingKey: "k",
	}}
	shovel := func(uri string) state.Command {
		value := `{"src-uri":"amqp://","src-queue":"from","dest-uri":"` + uri + `","dest-queue":"to"}`
		return &state.SetParameter{Vhost: "/", Component: parameter.ComponentShovel, Name: "s", Value: value}
	}
	for name, c := range map[string]struct {
		route            state.Command
		definition       string
		byAll, byLetters int
	}{
		"the binding's key":    {bind, direct + `"k"`, 0, 1},
		"another key":          {bind, direct + `"l"`, 0, 0},
		"all messages expire":  {bind, direct + `"k","message-ttl":1`, 1, 0},
		"the default exchange": {bind, `"dead-letter-exchange":""`, 0, 1},
		"a local shovel":       {shovel("amqp://"), `"max-length":9`, 1, 0},
		"a shovel that leaves": {shovel("amqp://far.invalid"), `"max-length":9`, 0, 0},
	} {
		out := analyse(t, metadata(t, c.route), info.Figures{Known: true, Messages: 1},
			policyFor("from", c.definition), policyFor("to", `"max-length":9`))
		reached := append(out.Reached, admin.BackupLimitedTarget{})[0]
		isTarget := slices.ContainsFunc(out.Targets, func(q admin.BackupQueue) bool { return q.Name == "to" })
		if len(reached.ByAll) != c.byAll || len(reached.ByLetters) != c.byLetters ||
			isTarget != (len(out.Reached) > 0) {
			t.Errorf("%s: %+v", name, out)
		}
	}
}

func TestShovelOfAnotherVHostLeadsToTheDefaultOne(t *testing.T) {
	s := metadata(t, &state.PutVhost{Name: "v"}, &state.SetParameter{
		Vhost: "v", Component: parameter.ComponentShovel, Name: "s",
		Value: `{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://","dest-queue":"to"}`,
	})
	if out := analyse(t, s, info.Figures{Known: true}); len(out.Targets) != 1 || out.Targets[0].Name != "to" {
		t.Errorf("restored messages reach %+v", out.Targets)
	}
}
