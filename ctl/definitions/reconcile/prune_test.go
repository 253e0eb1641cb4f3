package reconcile

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// queues returns a file with the named queues in the virtual host v.
func queues(names ...string) string {
	entries := make([]string, len(names))
	for i, name := range names {
		entries[i] = fmt.Sprintf(`{"name":%q}`, name)
	}
	return inV(`"queues":[` + strings.Join(entries, ",") + `]`)
}

func TestPruningRemovesOnlyWhatWasApplied(t *testing.T) {
	c := newCluster(t)
	c.apply(readFile(t, "testdata/rich.json"), pruning)
	c.declare("of a client", nil)
	c.bind("amq.direct", "of a client", "k", nil)
	elsewhere := len(c.s.VhostQueues("safe"))

	wantLines(t, c.apply(`{}`, pruning))
	if p := c.apply(inV(), Options{}); p.Report.Differs() || p.Report.Prunable != 25 || p.Report.Unmanaged != 2 {
		t.Errorf("without pruning, the report is %+v", p.Report)
	}
	if p := c.apply(inV(), pruning); p.Report.Removed != 25 || p.Report.Unmanaged != 2 {
		t.Errorf("with pruning, the report is %+v", p.Report)
	}
	var left []string
	for o := range objectsOf(c.s, []string{"v"}) {
		if !o.belongsToBroker() {
			left = append(left, o.label())
		}
	}
	want := []string{"app", "by-certificate", "cluster_name", "notes", "v", "of a client", "amq.direct -> of a client 'k'"}
	if !slices.Equal(left, want) || len(c.s.VhostQueues("safe")) != elsewhere {
		t.Errorf("the cluster has %q, want %q and the queues of the other virtual host", left, want)
	}
}

func TestNameOfARemovedObjectIsFreeForClients(t *testing.T) {
	c := newCluster(t)
	c.apply(queues("pruned", "deleted", "exclusive"), pruning)
	c.do(&state.DeleteQueue{Vhost: "v", Name: "deleted"}, &state.DeleteQueue{Vhost: "v", Name: "exclusive"},
		&state.DeclareQueue{Vhost: "v", Name: "exclusive", Exclusive: true, Owner: state.Owner{Node: "a", Incarnation: 1}, Node: "a"})
	if p := c.plan(queues("exclusive"), pruning); !strings.Contains(printed(p), "a client has declared an exclusive queue") {
		t.Errorf("the plan says:\n%s", printed(p))
	}
	wantLines(t, c.apply(queues(), pruning), "remove queue pruned")
	c.declare("pruned", nil)
	c.declare("deleted", nil)
	wantLines(t, c.apply(queues(), pruning))
}

func TestApplyingAnExportTakesOverAllButTheBrokersObjects(t *testing.T) {
	c := newCluster(t)
	c.apply(inV(), pruning)
	for _, name := range []string{"of a client", state.ShovelBuffer + "s", state.SessionPrefix + "device"} {
		c.declare(name, nil)
		c.bind("amq.topic", name, "k", nil)
	}
	c.apply(c.export(), Options{})
	p := c.apply(inV(), pruning)
	wantLines(t, p, "remove queue of a client", "remove binding amq.topic -> of a client 'k'")
	if len(p.Removals) != 1 {
		t.Errorf("the binding should go with its queue, so that an undeletion restores it; the removals are %#v", p.Removals)
	}
}

func TestOwnersShareAVHost(t *testing.T) {
	c, other := newCluster(t), Options{Prune: true, Owner: "team:b"}
	c.apply(queues("mine", "shared"), pruning)
	wantLines(t, c.apply(queues("theirs", "shared"), other), "add queue theirs")
	wantLines(t, c.apply(queues(), pruning), "remove queue mine")
	wantLines(t, c.apply(queues(), other), "remove queue shared", "remove queue theirs")
}

func TestOrderOfRemovals(t *testing.T) {
	c := newCluster(t)
	c.apply(strings.Replace(readFile(t, "testdata/rich.json"), `"priority": -1`, `"priority": 9`, 1), pruning)
	var order []string
	for _, removal := range slices.Concat(c.plan(inV(`"queues":[{"name":"ranked"}]`), pruning).Removals...) {
		step := strings.TrimPrefix(fmt.Sprintf("%T", removal), "*state.")
		if policy, ok := removal.(*state.ClearPolicy); ok {
			step = policy.Name
		}
		order = append(order, step)
	}
	want := "ClearParameter DeleteQueue Unbind DeleteExchange federated mirrored cap SetVhostLimits ClearPermission ClearTopicPermission"
	if got := strings.Join(slices.Compact(order), " "); got != want {
		t.Errorf("the order is %s, want %s", got, want)
	}
}

func TestProtectedQueueIsNotPruned(t *testing.T) {
	c := newCluster(t)
	c.apply(queues("q"), pruning)
	c.do(&state.Protect{Vhost: "v", Queue: "q", On: true})
	if p := c.plan(queues(), pruning); !p.IsRefused() || !strings.Contains(printed(p), "protected") {
		t.Errorf("the plan says:\n%s", printed(p))
	}
}

func TestProtectionOfAQueueIsExportedAndApplied(t *testing.T) {
	c := newCluster(t)
	c.apply(queues("q"), pruning)
	protected := inV(`"queues":[{"name":"q","protected_from_deletion":true}]`)
	if p := c.apply(protected, pruning); p.Report.Changed != 1 || !strings.Contains(printed(p), "protected_from_deletion false>true") {
		t.Errorf("the plan says:\n%s", printed(p))
	}
	wantLines(t, c.apply(protected, pruning))
	wantLines(t, c.apply(queues("q"), pruning))
	if exported := c.export(); !strings.Contains(exported, "protected_from_deletion") {
		t.Errorf("the export lacks the protection:\n%s", exported)
	}
	checkExport(t, c)
}

func TestAutoDeleteExchangeOutlivesItsLastBinding(t *testing.T) {
	const (
		exchange = `"exchanges":[{"name":"x","type":"fanout","auto_delete":true}],"queues":[{"name":"q"}]`
		inbound  = `{"source":"amq.fanout","destination":"x","destination_type":"exchange"}`
	)
	c := newCluster(t)
	c.apply(inV(exchange, `"bindings":[`+inbound+`,{"source":"x","destination":"q","destination_type":"queue"}]`), pruning)
	wantLines(t, c.apply(inV(exchange, `"bindings":[`+inbound+`]`), pruning), "remove binding x -> q ''")
}

// listed returns the hashes in the default owner's list for the virtual host v.
func (c *cluster) listed() hashSet {
	own, _ := listsOf(c.s).parts("v", admin.DefaultOwner)
	set, _ := hashesIn(own)
	return set
}

func TestRepeatingFinishesAnInterruptedRun(t *testing.T) {
	first := readFile(t, "testdata/rich.json")
	second := inV(`"exchanges":[{"name":"by-header","type":"headers","durable":false,"auto_delete":true}]`,
		`"queues":[{"name":"billing","arguments":{"x-message-ttl":9}},{"name":"ledger"},{"name":"new"}]`,
		`"policies":[{"name":"mirrored","pattern":"^b","definition":{"ha-mode":"all"}}]`)
	start := newCluster(t)
	start.apply(first, pruning)
	whole := &cluster{t, start.s}
	p := whole.apply(second, pruning)
	if len(p.Import) == 0 || len(p.Alterations) < 2 || len(p.Removals) < 5 || len(p.Finish) == 0 {
		t.Fatalf("the run should have all phases:\n%s", printed(p))
	}
	for done := range len(whole.steps(p)) {
		c := &cluster{t, start.s}
		for _, step := range c.steps(p)[:done] {
			must.Succeed(t, step())
		}
		reverted := &cluster{t, c.s}
		c.apply(second, pruning)
		if c.export() != whole.export() || !maps.Equal(c.listed(), whole.listed()) {
			t.Errorf("after %d steps, repeating the run gives\n%s\nwant\n%s", done, c.export(), whole.export())
		}
		if reverted.apply(first, pruning); reverted.export() != start.export() {
			t.Errorf("after %d steps, the first file gives\n%s\nwant\n%s", done, reverted.export(), start.export())
		}
	}
}

func TestConcurrentRuns(t *testing.T) {
	start := newCluster(t)
	start.apply(queues("a", "b"), pruning)

	t.Run("of two plans from one state, only the first can begin", func(t *testing.T) {
		c := &cluster{t, start.s}
		one, two := c.plan(queues("a", "b", "one"), pruning), c.plan(queues("a", "b", "two"), pruning)
		must.Succeed(t, c.steps(one)[0]())
		if err := c.steps(two)[0](); !errors.Is(err, state.ErrNotFound) {
			t.Fatalf("the second import gives %v", err)
		}
		wantLines(t, c.apply(queues("a", "b", "two"), pruning), "remove queue one", "add queue two")
	})
	t.Run("two first runs lose no entry of the list", func(t *testing.T) {
		c := newCluster(t)
		c.apply(inV(), pruning)
		for _, p := range []*Plan{c.plan(queues("one"), pruning), c.plan(queues("two"), pruning)} {
			must.Succeed(t, c.steps(p)[0]())
		}
		wantLines(t, c.apply(queues(), pruning), "remove queue one", "remove queue two")
	})
	for _, later := range []struct {
		name, file, owner string
		want              error
	}{
		{"the same owner keeps the queue", queues("a", "b", "c"), "", ErrOvertaken},
		{"the same owner only alters", inV(`"queues":[{"name":"a","arguments":{"n":1}},{"name":"b"}]`), "", ErrOvertaken},
		{"another owner takes the queue over", queues("b"), "other", ErrOvertaken},
		{"another owner adds a queue", queues("c"), "other", nil},
		{"another virtual host changes", `{"vhosts":[{"name":"w"}],"queues":[{"vhost":"w","name":"b"}]}`, "", nil},
	} {
		t.Run(later.name, func(t *testing.T) {
			c := &cluster{t, start.s}
			p := c.plan(queues("a"), pruning)
			must.Succeed(t, c.steps(p)[0]())
			must.Succeed(t, p.CheckCurrent(c.s))
			c.apply(later.file, Options{Owner: later.owner})
			if err := p.CheckCurrent(c.s); !errors.Is(err, later.want) {
				t.Errorf("got %v, want %v", err, later.want)
			}
		})
	}
}

func TestListBeyondOneParameter(t *testing.T) {
	c, set := newCluster(t), hashSet{}
	c.apply(queues("kept", "pruned"), pruning)
	maps.Copy(set, c.listed())
	for i := range uint64(2 * hashesPerPart) {
		set[i*0x9e3779b97f4a7c15] = true
	}
	own, _ := listsOf(c.s).parts("v", admin.DefaultOwner)
	commands, parts := replaceList(own, "v", admin.DefaultOwner, c.s.Index(), set)
	for _, command := range commands {
		must.Succeed(t, state.CheckSizes(command))
	}
	if c.do(commands...); len(parts) != 3 || !maps.Equal(c.listed(), set) {
		t.Fatalf("%d parts hold %d of %d hashes", len(parts), len(c.listed()), len(set))
	}
	wantLines(t, c.apply(queues("kept"), pruning), "remove queue pruned")
	if len(c.s.Globals()) != 1 || len(c.listed()) != 1 {
		t.Errorf("%d parameters hold %d hashes, want one of each", len(c.s.Globals()), len(c.listed()))
	}
}

func TestDamagedOrLostListPrunesNothing(t *testing.T) {
	c := newCluster(t)
	c.apply(queues("q"), pruning)
	name := c.s.Globals()[0].Name
	c.do(&state.SetGlobalParameter{Name: name, Value: `"AAAA"`})
	if p := c.plan(queues(), pruning); !p.IsRefused() || !strings.Contains(printed(p), name) {
		t.Errorf("the plan says:\n%s", printed(p))
	}
	c.do(&state.ClearGlobalParameter{Name: name})
	wantLines(t, c.apply(queues(), pruning))
}

func TestListOfADeletedVHostIsCleared(t *testing.T) {
	c := newCluster(t)
	c.apply(queues("q"), pruning)
	c.do(&state.DeleteVhost{Name: "v"})
	if c.apply(`{"vhosts":[{"name":"w"}]}`, pruning); len(c.s.Globals()) > 0 {
		t.Errorf("the parameter %s is left", c.s.Globals()[0].Name)
	}
}

// Lists outlive releases, so the hashes and the form of the parameters must not change.
func TestStoredFormOfLists(t *testing.T) {
	c := newCluster(t)
	c.apply(readFile(t, "testdata/rich.json"), pruning)
	own, _ := listsOf(c.s).parts("v", admin.DefaultOwner)
	prefix, _, _ := strings.CutLast(strings.TrimSuffix(own[0].Name, ":default"), ":")
	if got, want := fmt.Sprintf("%s %x", prefix, hashOf(own[0].Value)), "warren_imported_definitions:applied-1:dee9beda41c6b7fa e75698e687694889"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if !admin.IsImportMark(own[0].Name) {
		t.Errorf("listings and exports would show %s", own[0].Name)
	}
}
