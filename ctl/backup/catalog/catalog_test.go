package catalog

import (
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/dataplane/broker/declare"
	"warren/metadata/base/must"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// cluster returns the metadata of one node with some feature flags after some commands.
func cluster(t *testing.T, features []string, cmds ...state.Command) *state.State {
	trial := state.NewTrial(state.New())
	for _, cmd := range append([]state.Command{
		&state.InitCluster{ID: "id", User: "guest", Features: features},
		&state.NodeUp{Node: "n", Incarnation: 1, Versions: state.Versions{Features: features}},
	}, cmds...) {
		_, err := trial.Do(cmd)
		must.Succeed(t, err)
	}
	return trial.State()
}

// restore passes the objects of one cluster, packed, to another's check.
func restore(t *testing.T, from, to *state.State, quotas state.Quotas, extra ...Object) check.Result {
	objects, err := Export(from)
	must.Succeed(t, err)
	packed, err := Pack(append(objects, extra...))
	must.Succeed(t, err)
	objects, err = Unpack(packed)
	must.Succeed(t, err)
	return check.Restore(AsRestorables(objects), to.Image(), quotas, check.Options{Node: declare.Node{Name: "n"}})
}

func TestOwedHistoryStaysOwed(t *testing.T) {
	all := state.SupportedFeatures()
	b := state.Binding{Vhost: "/", Source: "h", Kind: state.KindQueue, Destination: "q"}
	from := cluster(t, all, &state.DeclareExchange{Vhost: "/", Name: "h", Type: state.HistoryExchange}, &state.DeclareQueue{Vhost: "/", Name: "q"},
		&state.ReplayHistory{Binding: b, Owner: state.Owner{Node: "n", Incarnation: 1}, Step: state.ReplayClaim})
	r := restore(t, from, cluster(t, all), state.Quotas{Vhosts: state.NoQuota})
	if to := cluster(t, all, r.Commands...); !to.HasPendingReplay(&b) || len(to.ReplayReleases("n", 1)) > 0 {
		t.Error("the restored binding is not owed its history, or a connection of the old cluster has claimed it")
	}
}

func TestFormerSourcesStillGuardAShovelsQueue(t *testing.T) {
	const buffer = state.ShovelBuffer + "s -> (local):/"
	all := state.SupportedFeatures()
	b := state.Binding{Vhost: "/", Source: "amq.fanout", Kind: state.KindQueue, Destination: buffer}
	from := cluster(t, all, &state.DeclareQueue{Vhost: "/", Name: buffer}, &state.Bind{Binding: b}, &state.Unbind{Binding: b})
	r := restore(t, from, cluster(t, all), state.Quotas{Vhosts: state.NoQuota})
	if got := cluster(t, all, r.Commands...).SourcesOf("/", buffer); len(got) != 1 || got[0] != b.Source {
		t.Errorf("the restored queue is guarded by %v", got)
	}
}

func TestWhatAClusterCannotHoldIsNamedWithTheCure(t *testing.T) {
	from := cluster(t, state.SupportedFeatures(), &state.PutVhost{Name: "second"}, &state.DeclareQueue{Vhost: "/", Name: "plain"})
	deletion, err := state.Encode(&state.DeleteVhost{Name: "/"}, state.Request{})
	must.Succeed(t, err)
	r := restore(t, from, cluster(t, state.SupportedFeatures()), state.Quotas{Vhosts: 1},
		Object{Kind: "novelty", Commands: [][]byte{deletion}})
	for _, want := range []string{"vhost_max", "this version cannot read it"} {
		if got := r.Report.Refusals(); !strings.Contains(got, want) || r.Report.Refused != 2 {
			t.Errorf("the refusals %q lack %q, or are not two", got, want)
		}
	}
	if _, ok := cluster(t, nil, r.Commands...).Queue("/", "plain"); !ok {
		t.Error("the other queue is not restored")
	}
}

func TestShovelOfOldDefinitionsKeepsThePlainSite(t *testing.T) {
	objects, _, err := FromDefinitions([]admin.Definition{
		{Section: admin.SectionVHosts, JSON: `{"name":"v"}`},
		{Section: admin.SectionParameters, JSON: `{"vhost":"v","component":"shovel","name":"s",` +
			`"value":{"src-uri":"amqp://far","src-exchange":"x","dest-uri":"amqp://"}}`},
	}, "rabbit@old")
	must.Succeed(t, err)
	if set, ok := command[*state.SetParameter](objects[len(objects)-1]); !ok || set.Site != "rabbit@old" {
		t.Errorf("got %+v", set)
	}
}

func TestDefinitionsBeyondTheirLimitAreConverted(t *testing.T) {
	objects, lost, err := FromDefinitions([]admin.Definition{
		{Section: admin.SectionVHosts, JSON: `{"name":"v"}`},
		{Section: admin.SectionParameters, JSON: `{"vhost":"v","component":"vhost-limits","name":"limits","value":{"max-queues":0}}`},
		{Section: admin.SectionQueues, JSON: `{"vhost":"v","name":"q","durable":true,"type":"classic","arguments":{}}`},
	}, "old")
	must.Succeed(t, err)
	if len(lost) > 0 || len(objects) != 3 || objects[1].Kind != Queue || objects[2].Kind != VHostLimits {
		t.Errorf("got %+v, and lost %q", objects, lost)
	}
}

func TestDeclaredQueuesHaveTheirPolicies(t *testing.T) {
	limit := state.Policy{Vhost: "/", Name: "p", Pattern: "^q", ApplyTo: policy.ApplyToAll, Definition: policy.Definition{{Key: "message-ttl", Value: "5"}}}
	objects, err := Export(cluster(t, state.SupportedFeatures(), &state.SetPolicy{Policy: limit}, &state.DeclareQueue{Vhost: "/", Name: "q", Durable: true}))
	must.Succeed(t, err)
	queues, err := DeclaredQueues(objects)
	must.Succeed(t, err)
	if len(queues) != 1 || queues[0].Policy != "p" {
		t.Errorf("the catalog has the queues %+v", queues)
	}
}
