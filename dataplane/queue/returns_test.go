package queue_test

import (
	"fmt"
	"testing"

	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

func TestMultiplierMakesEachDelayLonger(t *testing.T) {
	r, s := newRig(t, queue.Options{}), retrying()
	s.Retry.Multiplier, s.Retry.Max = 3, 1000
	r.set(s)
	r.fill("m")
	r.consume("c", 1, origin.Consume{})
	for attempt, delay := range []clock.Even{100, 300, 900, 1000} {
		r.requeue("c", 1, fmt.Sprint("m-", attempt))
		wantEqual(t, "delay", r.proc.NextWakeTime()-r.now, delay)
		r.at(r.now + delay)
	}
}

func TestReturnWithoutPenaltyEndsNoMessage(t *testing.T) {
	counting := queue.Settings{CountDeliveries: true}
	limited, sealed := counting, counting
	limited.DeliveryLimit, sealed.Held = limit(1), queue.HeldBySeal
	for name, c := range map[string]struct {
		settings queue.Settings
		third    string
	}{
		"quorum queue":        {counting, "c3 m-2 again"},
		"with delivery limit": {limited, "c3 m-1 again"},
		"sealed":              {sealed, "c3 m-0 again"},
		"with retries":        {retrying(), "c3 m-0 again"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, queue.Options{Attempts: inBody{}})
			r.set(c.settings)
			r.fill("m")
			for channel := range uint64(2) {
				r.get("c", channel)
				r.atts["c"].RequeueWithoutPenalty(ch(channel))
				r.atts["c"].CloseChannel(ch(channel))
			}
			r.seen = nil
			r.get("c", 3)
			r.want(c.third)
		})
	}
}

func TestUnseenDeliveryCostsNoAttemptAndSparesTheCountsOfOthers(t *testing.T) {
	r := newRig(t, queue.Options{Attempts: inBody{}})
	r.set(queue.Settings{CountDeliveries: true, DeliveryLimit: limit(5)})
	r.fill("seen unseen fresh")
	r.get("a", 1)
	r.get("c", 1)
	r.atts["c"].MarkUnseen(ch(1), r.idsOf("c", []string{"unseen-0"}))
	r.requeue("c", 1, "unseen-0")
	wantEqual(t, "rejections", r.proc.Counters().Rejected, 0)
	r.atts["a"].CloseChannel(ch(1))
	r.run()
	r.seen = nil
	r.consume("c", 1, origin.Consume{})
	r.want("c1 seen-1 again", "c1 unseen-0 again", "c1 fresh-0")
}

// Masters of earlier versions would take the doubt line for the count of a message.
func TestShovelMovesTheDoubtLineOnlyWhenAllNodesKnowIt(t *testing.T) {
	for _, allKnow := range []bool{false, true} {
		r := newRig(t, queue.Options{Attempts: inBody{}})
		r.set(queue.Settings{CountDeliveries: allKnow})
		r.fill("m")
		r.get("c", protocol.ResendMark|1)
		wantEqual(t, "the line is beyond the message", r.b.Returns(queue.DoubtMarkerPosition) > 1, allKnow)
	}
}

func TestLateNodeTakesNoMessageFromItsNewHolder(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("returned acked")
	r.consume("c", 1, origin.Consume{Prefetch: 2})
	late := r.atts["c"]
	delete(r.atts, "c")
	r.failover("b", len(r.b.log), true)
	r.consume("b", 1, origin.Consume{})
	r.atts["c"] = late
	r.must(r.proc.SetNodes(r.ups()))
	r.run()
	r.seen = nil
	r.requeue("c", 1, "returned")
	r.want()
	r.ack("c", 1, "acked")
	r.wantHeld("returned")
}

func TestMessageThatAnotherCopyGivesBackIsDeliveredAsRedelivered(t *testing.T) {
	for _, priorities := range []int{0, 3} {
		r := newRig(t, queue.Options{Priorities: priorities})
		r.fill("a b c")
		r.b.Drop([]backingqueue.Range{{First: 1, Last: 1}})
		r.get("c", 1)
		r.regain(1)
		r.consume("c", 1, origin.Consume{})
		r.want("c1 b", "c1 a again", "c1 c")
	}
}

func TestDelayedMessageThatAnotherCopyGivesBackLeavesWhenDue(t *testing.T) {
	r := newRig(t, queue.Options{Delays: byBody{}})
	r.fill("100 200")
	r.b.append(fakeOp{kind: 'l', ranges: ranges(1, 1)})
	r.failover("b", len(r.b.log), true)
	r.regain(1)
	r.at(100)
	r.stable()
	wantEqual(t, "released", r.released(), []string{"100"})
}

func TestNotesOfConsumersAreBoundedAndLeaveWithTheirMessages(t *testing.T) {
	r := newRig(t, queue.Options{Attempts: inBody{}, Limits: queue.Limits{NoteBytes: 70}})
	r.set(queue.Settings{DeliveryLimit: limit(9)})
	// giveBackWith returns the next message with a note, and returns the properties of its next delivery.
	giveBackWith := func(note string) string {
		r.get("c", 1)
		id := r.call.Get.ID
		r.atts["c"].Annotate(ch(1), id, body(note))
		r.atts["c"].Requeue(ch(1), []uint64{id})
		r.get("c", 1)
		return string(r.call.Get.Message.Properties)
	}
	r.fill("a b c d")
	wantEqual(t, "first note", giveBackWith("one"), "one")
	wantEqual(t, "a note beyond the limit", giveBackWith("four"), "")
	wantEqual(t, "a note that just fits", giveBackWith("two"), "two")
	r.ack("c", 1, "a-1", "b-1", "c-1")
	large := string(make([]byte, 70))
	wantEqual(t, "a note after the others have left", giveBackWith(large), large)
}
