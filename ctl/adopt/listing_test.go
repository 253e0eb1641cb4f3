package adopt

import (
	"fmt"
	"testing"

	"warren/dataplane/broker/bridge"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/metadata/base/must"
)

func TestQueuesOfADeadNodeAreListedAsUncounted(t *testing.T) {
	for running, want := range map[bool]string{true: "[silent]", false: "[bound silent temporary]"} {
		all, err := listing(t, map[string]string{
			"/api/nodes":           fmt.Sprintf(`[{"running":true},{"running":%t}]`, running),
			"/api/queues/v?totals": `[{"name":"well","messages":0}]`,
			"/api/queues/v":        `[{"name":"well"},{"name":"silent"},{"name":"temporary","auto_delete":true}]`,
			"/api/bindings/v":      `[{"source":"","destination":"silent"},{"source":"","destination":"bound"},{"source":"x","destination":"y"}]`,
		}).queues(t.Context(), true)
		must.Succeed(t, err)
		if got := fmt.Sprint(names(all, queue.mayHold)); got != want {
			t.Errorf("running=%t: %s may hold messages, want %s", running, got, want)
		}
	}
}

func TestDelayedMessagesCannotBeCountedWhileANodeIsDown(t *testing.T) {
	o := listing(t, map[string]string{"/api/nodes": `[{"name":"a","running":true},{"name":"b","running":false}]`})
	must.Succeed(t, delays{}.countable(t.Context(), o))
	bt.Says(t, delays{"later": 0}.countable(t.Context(), o), "start them: b")
}

func TestHiddenQueueDoesNotPassForDeleted(t *testing.T) {
	answers := map[string]string{
		"/api/vhosts/v":        `{"cluster_state":{"a":"running"}}`,
		"/api/nodes":           `[{"name":"a","running":true},{"name":"b"}]`,
		"/api/queues/v?totals": `[{"name":"away","state":"down"},{"name":"just deleted","state":"running"}]`,
	}
	_, err := listing(t, answers).topology(t.Context())
	bt.Says(t, err, "forget_cluster_node: away")
	answers["/api/bindings/v"] = `[{"source":"","destination":"away"}]`
	_, err = listing(t, answers).topology(t.Context())
	must.Succeed(t, err)
	answers["/api/nodes"] = `[{"name":"a","running":true},{"name":"b","running":true}]`
	_, err = listing(t, answers).topology(t.Context())
	bt.Says(t, err, "node b of the old cluster is starting")
}

func TestDeletionOfAnExchangeIsNoSetting(t *testing.T) {
	all, err := listing(t, map[string]string{
		"/api/definitions": `{"parameters":[{"vhost":"v","component":"exchange-delete-in-progress","name":"x","value":true}]}`,
	}).settings(t.Context())
	if err != nil || len(all) > 0 {
		t.Errorf("the settings are %v, error %v", all, err)
	}
}

func TestQueueDoesNotGoBackIntoAStream(t *testing.T) {
	var e inventory
	e.queues, e.destinationQueues = []queue{{Name: "q"}}, []queue{{Name: "q", Type: "stream"}}
	must.Succeed(t, e.checkStreamTypes())
	e.back = true
	bt.Says(t, e.checkStreamTypes(), "are streams in the old cluster")
}

// RabbitMQ's totals have no figure for a stream, whether it runs or not.
func TestStreamThatAnswersIsCounted(t *testing.T) {
	const streams = `[{"name":"well","type":"stream"},{"name":"down","type":"stream"}]`
	o := listing(t, map[string]string{
		"/api/queues//?totals": streams,
		"/api/queues//":        `[{"name":"well","messages":2},{"name":"down","messages":5}]`,
	})
	b := bt.NewForeign(t, "old")
	b.Declare("well", nil)
	o.vhost, o.record.URIs, o.dialer = "/", []string{"amqp://"}, bridge.Dialer{Local: bt.Local(b)}
	all, err := o.queues(t.Context(), true)
	must.Succeed(t, err)
	if all[0].uncounted || all[0].Messages != 2 || !all[1].uncounted || all[1].Messages != 5 {
		t.Errorf("listed: %+v", all)
	}
}
