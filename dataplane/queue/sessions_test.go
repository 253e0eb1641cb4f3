package queue_test

import (
	"testing"

	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
)

// The new master lacks a refusal, and the node's window ends right before the nacked number.
func TestNackedNumberIsSentToTheNextMaster(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{PublishCount: 1}})
	r.pub("b", 1, "m1")
	before := len(r.b.log)
	r.proc.SetInSync(false)
	r.pub("b", 1, "m2")
	r.proc.SetInSync(true)
	r.want("b1 nacked 2-2")
	r.slow("b")
	r.failover("a", before, false)
	for _, attached := r.atts["b"].Session(); !attached; _, attached = r.atts["b"].Session() {
		r.step("b")
	}
	r.stable()
	// The confirm of the repeat comes together with its credit, as from a master whose copies have the message already.
	credit, confirm := r.underWay["b"][0].(*protocol.Confirm), r.underWay["b"][1].(*protocol.Confirm)
	credit.Results, confirm.Results = confirm.Results, nil
	r.arrive("b")
	r.pub("b", 1, "m3")
	r.stable()
	r.want("b1 confirmed 1-1", "b1 confirmed 3-3")
	r.wantCounts(2, 0)
}

func TestCallWaitsForAFirstPublishWithoutCredit(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{PublishCount: 1}})
	r.b.window = 1
	r.pub("b", 1, "m1", "m2") // the second waits for the ring, and has the node's credit
	r.pub("b", 2, "m3")
	_, err := r.atts["b"].Depth(ch(2))
	r.must(err)
	r.run()
	for range 3 {
		r.stable()
	}
	if r.call == nil || r.call.Messages != 3 {
		t.Errorf("the answer is %+v, and the channel's own message is the third", r.call)
	}
}

// However a return meets the end of its session, the message waits for its retry.
func TestReturnsAroundANewSession(t *testing.T) {
	giveBack := func(r *rig) { r.requeue("c", 1, "m-0") }
	ways := map[string]struct {
		do      func(*rig)
		certain bool // the master learns for certain that a client has seen the message, so the delivery limit holds
	}{
		"between two links": {func(r *rig) {
			r.atts["c"].LinkDown(nid("a"))
			giveBack(r)
			r.atts["c"].LinkUp(nid("a"))
		}, true},
		"during a move": {func(r *rig) {
			r.proc.BeginHandover()
			r.run()
			giveBack(r)
			r.completeMove("b")
		}, true},
		"while a deletion is prepared": {func(r *rig) {
			_, err := r.atts["b"].PrepareDelete(ch(2), false, false)
			r.must(err)
			r.run()
			giveBack(r)
			r.atts["b"].AbortDelete()
		}, true},
		"lost with the link": {func(r *rig) {
			r.cut["c"] = true
			giveBack(r)
			r.wires["c"], r.cut["c"] = nil, false
			r.relink("c")
		}, false},
	}
	for name, way := range ways {
		for _, lastAttempt := range []bool{false, true} {
			r := newRig(t, queue.Options{})
			settings := retrying()
			settings.DeliveryLimit = queue.Limit{Set: lastAttempt}
			r.set(settings)
			r.pub("b", 1, "m")
			r.stable()
			r.get("c", 1)
			way.do(r)
			r.run()
			want := 1
			if lastAttempt && way.certain {
				want = 0
			}
			if c := r.proc.Counters(); c.Delayed != want || c.Ready != 0 || c.Unacked != 0 {
				t.Errorf("%s, last attempt %t: %d messages are delayed, %d ready and %d held", name, lastAttempt, c.Delayed, c.Ready, c.Unacked)
			}
		}
	}
}

// The node has the message once more, so its earlier return must not take the message back.
func TestRepeatedReturnSparesALaterDelivery(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.pub("b", 1, "m")
	r.consume("c", 1, origin.Consume{})
	r.requeue("c", 1, "m")
	r.want("c1 m", "c1 m again")
	r.relink("c")
	r.want()
	r.wantCounts(0, 1)
}
