package queue_test

import (
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/queue/selection"
)

// shovelChannel is the channel of a shovel.
const shovelChannel = 1 | protocol.ResendMark

// counting returns a queue that counts each attempt when it begins.
func counting(t *testing.T, o queue.Options, bodies string) *rig {
	o.Attempts = inBody{}
	r := newRig(t, o)
	r.set(queue.Settings{CountDeliveries: true})
	r.fill(bodies)
	return r
}

func (r *rig) wantReturns(want ...int) {
	r.t.Helper()
	var got []int
	for _, seq := range r.b.Seqs {
		got = append(got, r.b.Returns(seq))
	}
	wantEqual(r.t, "stored counts", got, want)
}

// A delivery to a shovel raises the doubt line. The marks that the line passes stood for one attempt each.
func TestRisingDoubtLineTurnsMarksIntoCounts(t *testing.T) {
	for marks, want := range map[int][]int{0: {1, 1, 1, 0}, 2: {1, 1, 0, 0}} {
		r := counting(t, queue.Options{Limits: queue.Limits{DoubtMarks: marks}}, "a b c d")
		for range 3 {
			r.get("c", 1)
		}
		r.wantReturns(0, 0, 0, 0)
		r.get("c", shovelChannel)
		r.wantReturns(want...)
	}
}

func TestRisingDoubtLineFindsMarksBehindUndeliveredMessagesOfALowerPriority(t *testing.T) {
	r := counting(t, queue.Options{Priorities: 3}, "low")
	r.send("b", 1, message.Message{Body: body("high"), Priority: 2})
	r.get("c", 1)
	r.get("c", shovelChannel)
	r.wantReturns(0, 1)
}

func TestDeliveryToAShovelAtTheDoubtLineIsNoAttempt(t *testing.T) {
	r := counting(t, queue.Options{}, "a")
	r.b.SetReturns(queue.DoubtMarkerPosition, 1)
	r.get("c", shovelChannel)
	r.requeue("c", shovelChannel, "a-0")
	r.seen = nil
	r.get("c", 1)
	r.want("c1 a-0 again")
}

func TestUnseenDeliveryAtTheDoubtLineIsNoAttempt(t *testing.T) {
	r := counting(t, queue.Options{}, "a")
	r.b.SetReturns(queue.DoubtMarkerPosition, 1)
	r.get("c", 1)
	r.atts["c"].MarkUnseen(ch(1), r.idsOf("c", []string{"a-0"}))
	r.requeue("c", 1, "a-0")
	r.seen = nil
	r.get("c", 1)
	r.want("c1 a-0 again")
}

// A new master marks what its predecessor may have delivered. Those marks cost no attempt, and the marks of later messages do.
func TestDoubtEndsAtTheFirstMessageOfANewMaster(t *testing.T) {
	for _, countsAtDelivery := range []bool{true, false} {
		r := counting(t, queue.Options{}, "old")
		r.set(queue.Settings{CountDeliveries: countsAtDelivery})
		r.doubt = true
		r.failover("a", len(r.b.log), false)
		r.fill("new")
		r.consume("c", 1, origin.Consume{})
		r.want("c1 old-0 again", "c1 new-0")
		r.wantReturns(0, 0) // without a delivery limit, the backlog gets no counts
	}
}

func TestMarkCountsAsAnAttemptAfterAPlannedMove(t *testing.T) {
	r := newRig(t, queue.Options{Attempts: inBody{}})
	r.fill("a")
	r.get("c", 1)
	delete(r.atts, "c")
	r.failover("b", len(r.b.log), false)
	r.seen = nil
	r.get("b", 1)
	r.want("b1 a-1 again")
	r.wantReturns(1)
}

func TestOnlyAQueueWithoutCountsTellsTheReturnsOfItsPoisonMessageAlone(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("a b")
	r.consume("c", 1, origin.Consume{})
	r.requeue("c", 1, "a", "b")
	for seq, want := range map[uint64]int{1: 1, 2: 0} {
		state, returns := r.proc.StateOf(seq)
		wantEqual(t, "state", state, selection.Held)
		wantEqual(t, "returns", returns, want)
	}
}

func TestRequeueCountsAsARejectionOnlyIfAClientAskedForIt(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("a b c")
	r.consume("c", 1, origin.Consume{})
	r.reject("c", 1, "a")
	r.requeue("c", 1, "b")
	r.atts["c"].CloseChannel(ch(1))
	r.run()
	wantEqual(t, "rejections", r.proc.Counters().Rejected, 2)
}
