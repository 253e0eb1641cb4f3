package reconcile

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/ctl/definitions"
	"warren/ctl/definitions/export"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// cluster is the metadata of three nodes, to which plans are applied as a node applies them.
type cluster struct {
	t testing.TB
	s *state.State
}

var pruning = Options{Prune: true}

func newCluster(t testing.TB) *cluster {
	c := &cluster{t, state.New()}
	features := state.SupportedFeatures()
	c.do(&state.InitCluster{ID: "id", Features: features, Default: &state.InitialData{None: true}})
	for _, node := range []string{"a", "b", "c"} {
		c.do(&state.NodeUp{Node: node, Incarnation: 1, Versions: state.Versions{Features: features}})
	}
	return c
}

func (c *cluster) try(commands ...state.Command) error {
	after, err := state.Try(c.s, func() error { return nil }, commands...)
	if err == nil {
		c.s = after
	}
	return err
}

func (c *cluster) do(commands ...state.Command) {
	c.t.Helper()
	must.Succeed(c.t, c.try(commands...))
}

// declare declares a durable queue in the virtual host v, as a client does.
func (c *cluster) declare(name string, arguments door.Table) {
	c.t.Helper()
	command, err := declare.Queue("v", door.QueueDeclare{Name: name, Durable: true, Arguments: arguments}, state.Owner{}, declare.Node{Name: "a"}, 1)
	must.Succeed(c.t, err)
	c.do(command)
}

// bind binds a queue in the virtual host v, as a client does.
func (c *cluster) bind(source, queue, key string, arguments door.Table) {
	c.t.Helper()
	b, err := declare.Binding("v", door.Binding{Source: source, Destination: queue, RoutingKey: key, Arguments: arguments}, state.KindQueue)
	must.Succeed(c.t, err)
	c.do(&state.Bind{Binding: b})
}

func (c *cluster) plan(text string, o Options) *Plan {
	c.t.Helper()
	f, err := Read([]byte(text), o.Check.VHost)
	must.Succeed(c.t, err)
	if o.Owner == "" {
		o.Owner = admin.DefaultOwner
	}
	o.Check.Node.Name = "a"
	o.Check.Hash = func(password string) ([]byte, error) { return state.HashPassword([4]byte{2}, password), nil }
	p, err := Make(f, c.s, o)
	must.Succeed(c.t, err)
	return p
}

// steps returns the changes of the metadata that carry out a plan. A run can be interrupted between any two of them.
func (c *cluster) steps(p *Plan) (steps []func() error) {
	atomically := func(commands []state.Command) {
		if len(commands) > 0 {
			all, err := state.NewImport(commands)
			must.Succeed(c.t, err)
			steps = append(steps, func() error { return c.try(all) })
		}
	}
	atomically(p.Import)
	for _, a := range p.Alterations {
		steps = append(steps, func() error {
			q, _ := c.s.QueueByID(a.Queue.ID)
			v, _ := c.s.Vhost(q.Vhost)
			to, former, err := declare.Alter(q, a.Change, declare.TypeSettings{})
			must.Succeed(c.t, err)
			return c.try(&state.AlterQueue{
				Queue: q.ID, Vhost: q.Vhost, Name: q.Name, To: to, FormerDeclarations: former, SeenAltered: q.Altered, SeenPolicies: v.PolicyVersion,
			})
		})
	}
	for _, removal := range slices.Concat(p.Removals...) {
		steps = append(steps, func() error { return c.try(removal) })
	}
	atomically(p.Finish)
	return steps
}

// apply carries a file out, and checks that a second run would change nothing.
func (c *cluster) apply(text string, o Options) *Plan {
	c.t.Helper()
	p := c.plan(text, o)
	if p.IsRefused() {
		c.t.Fatalf("the file is refused:\n%s", printed(p))
	}
	for _, step := range c.steps(p) {
		must.Succeed(c.t, step())
	}
	if again := c.plan(text, o); again.Report.Differs() || again.IsRefused() || len(c.steps(again)) > 0 {
		c.t.Fatalf("a second run has %d steps:\n%s", len(c.steps(again)), printed(again))
	}
	return p
}

func (c *cluster) export() string {
	var text strings.Builder
	must.Succeed(c.t, definitions.Write(&text, "test", func(add func(admin.Definition) error) error {
		return export.Definitions(func(read func(*state.State)) { read(c.s) }, add)
	}))
	return text.String()
}

// printed returns a line for each change, refusal and note of a plan.
func printed(p *Plan) string {
	var lines []string
	for _, change := range p.Report.Changes {
		line := strings.TrimSpace(change.Action + " " + change.Kind + " " + change.Name)
		for _, f := range change.Fields {
			line += fmt.Sprintf(" [%s %s>%s]", f.Name, f.Before, f.After)
		}
		lines = append(lines, line)
	}
	for _, l := range p.Report.Lines {
		lines = append(lines, l.String())
	}
	return strings.Join(lines, "\n")
}

func wantLines(t *testing.T, p *Plan, want ...string) {
	t.Helper()
	if got := printed(p); got != strings.Join(want, "\n") {
		t.Errorf("the plan says:\n%s\nwant:\n%s", got, strings.Join(want, "\n"))
	}
}

// inV returns a file for the virtual host v with the given sections, whose entries need not name it.
func inV(sections ...string) string {
	text := strings.Join(slices.Insert(sections, 0, `"vhosts":[{ "name":"v"}]`), ",")
	return "{" + strings.NewReplacer(`[{"`, `[{"vhost":"v","`, `},{"`, `},{"vhost":"v","`).Replace(text) + "}"
}
