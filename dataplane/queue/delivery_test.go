package queue_test

import (
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
)

// This file tests the order of deliveries while consumers come and go, and while messages return or leave.

func TestMessagesAfterAPurgeAreDeliveredOnce(t *testing.T) {
	for _, priorities := range []int{0, 2} {
		r := newRig(t, queue.Options{Priorities: priorities})
		r.fill("a b c")
		r.get("c", 1)
		r.called(r.atts["b"].Purge(ch(1)))
		r.fill("d e")
		r.requeue("c", 1, "a")
		r.consume("c", 1, origin.Consume{})
		r.want("c1 a again", "c1 d", "c1 e")
	}
}

func TestLevelPassesOverMessagesThatAreGone(t *testing.T) {
	r := newRig(t, queue.Options{Priorities: 2})
	for i, b := range []string{"gone", "low", "high"} {
		r.send("b", 1, message.Message{Body: body(b), Priority: uint8(1 - i%2)})
	}
	r.b.Drop(ranges(1, 1))
	r.consume("c", 1, origin.Consume{})
	r.want("c1 high", "c1 low")
}

func TestMessageThatReturnsWithoutAcknowledgementLeavesItsLevel(t *testing.T) {
	r := newRig(t, queue.Options{Priorities: 2})
	r.fill("a b")
	r.get("c", 1)
	r.requeue("c", 1, "a")
	r.seen = nil
	r.consume("c", 1, origin.Consume{NoAck: true})
	r.want("c1 a again", "c1 b")
}

func TestMessageThatAnOperatorHoldsIsNotDeliveredFromTheTail(t *testing.T) {
	r := newRig(t, queue.Options{Attempts: attemptCounter{}})
	r.fill("a")
	r.get("c", 1)
	r.requeue("c", 1, "a")
	r.proc.Lend(1, 1)
	r.seen = nil
	r.consume("c", 1, origin.Consume{})
	r.want()
}

func TestSingleActiveConsumersTakeTurnsInTheOrderOfTheirArrival(t *testing.T) {
	r := newRig(t, queue.Options{SingleActive: true})
	for _, n := range []string{"a", "c", "b"} {
		r.consume(n, 1, origin.Consume{})
	}
	r.failover("b", len(r.b.log), true)
	r.pub("b", 2, "m")
	r.want("c1 m")
}

func TestQueueIsUsedUntilItsLastConsumerLeaves(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{Expires: limit(100)})
	r.consume("c", 1, origin.Consume{})
	r.at(500)
	r.die("c")
	wantEqual(t, "time of expiry", r.proc.NextWakeTime(), 600)
}

func TestThrottledNodeIsServedAgainAtHalfItsLimit(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{UnstableAcks: 2}})
	r.fill("a b c")
	r.consume("c", 1, origin.Consume{Prefetch: 1})
	r.ack("c", 1, "a")
	firstAck := len(r.b.log) - r.b.persisted
	r.ack("c", 1, "b")
	r.want("c1 a", "c1 b")
	r.b.advance(firstAck)
	r.want("c1 c")
}

// A throttled node gets no deliveries until its acknowledgements are stable, so its rejections must not wait for their letters.
func TestOnlyTheRejectionsOfAThrottledNodeGetDeathMarks(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{UnstableAcks: 2}})
	r.set(queue.Settings{DeadLetter: true})
	r.fill("a b c")
	r.get("b", 1)
	r.reject("b", 1, "a")
	for _, b := range []string{"b", "c"} {
		r.get("c", 1)
		r.reject("c", 1, b)
	}
	dead := queue.DeathMark + int(queue.ReasonRejected)
	r.wantReturns(0, dead, dead)
}

func TestLetterLeavesTheWindowOnlyOnce(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{Letters: 1}})
	r.set(queue.Settings{DeadLetter: true, MaxLength: limit(0)})
	r.fill("a b c")
	r.proc.LettersParked(positions(r.letters[0]))
	r.done(0)
	r.stable()
	wantEqual(t, "letters", r.released(), []string{"a", "b"})
}

func TestQueueWithoutWaitingLettersIsDeletedAtOnceEvenIfItKeepsThem(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{DeadLetter: true, KeepLetters: true})
	r.called(r.atts["b"].PrepareDelete(ch(1), false, false))
	wantEqual(t, "frozen", r.proc.IsFrozen(), true)
}

func TestMarkOfALostMessageMakesNoLetter(t *testing.T) {
	r := rejectedLetter(t)
	r.proc.LettersParked(positions(r.letters[0]))
	r.stable()
	r.lose(1)
	r.must(r.proc.Promote(r.b, 2, false))
	wantEqual(t, "letters", r.proc.Counters().DeadLetters, 0)
}

func TestDeliveriesOfOneOriginNameItOnce(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("a b c")
	r.slow("c")
	r.consume("c", 1, origin.Consume{})
	last := r.underWay["c"][len(r.underWay["c"])-1].(*protocol.Deliver)
	wantEqual(t, "deliveries and origins", [2]int{len(last.Items), len(last.Origins)}, [2]int{3, 1})
}

func TestWaitingPublishesIncludeIncomingLetters(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{Majority: true})
	r.proc.SetInSync(false)
	r.pub("c", 1, "a", "b")
	r.sendLetter()
	wantEqual(t, "waiting", r.proc.Counters().Held, 3)
}

func TestResignedMasterAnswersNothing(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.proc.LinkUp(nid("not up"))
	wantEqual(t, "a node that is not up is asked to attach", r.proc.NeedsFlush(), false)
	r.proc.Resign()
	wantEqual(t, "serving", r.proc.Serving(), false)
	r.proc.LinkUp(nid("b"))
	wantEqual(t, "it has something to send", r.proc.NeedsFlush(), false)
}

func TestLeasesAreCheckedAgainOnlyIfThereAreOutputs(t *testing.T) {
	r := newRig(t, queue.Options{})
	checks := 0
	_, _, err := r.proc.Flush(true, func() bool { checks++; return true })
	r.must(err)
	wantEqual(t, "checks", checks, 0)
}

func TestConsumerWithTheMostMessagesIsNamed(t *testing.T) {
	w := newWorkshop(t)
	w.publish(9)
	for i, prefetch := range []uint32{2, 4, 3} {
		w.consume("c", uint64(i+1), origin.Consume{Prefetch: prefetch})
	}
	wantEqual(t, "messages of the fullest consumer", w.proc.ConsumerProgress().Fullest.Messages, 4)
}

func TestOnlyAcknowledgementsCountTowardsAConsumersRate(t *testing.T) {
	w := newWorkshop(t)
	w.consume("c", 1, origin.Consume{})
	w.settle(1, (*rig).reject)
	w.at(morning + 5000)
	wantEqual(t, "it has a rate after a rejection", w.proc.UnackedStats()[0].AckRate > 0, false)
	w.settle(1, (*rig).ack)
	w.at(morning + 10_000)
	wantEqual(t, "it has a rate after an acknowledgement", w.proc.UnackedStats()[0].AckRate > 0, true)
}

func TestQueueWithoutCountsKeepsNoDoubtLine(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("a")
	r.get("c", 1)
	r.atts["c"].MarkUnseen(ch(1), r.idsOf("c", []string{"a"}))
	r.requeue("c", 1, "a")
	r.doubt = true
	r.failover("a", len(r.b.log), false)
	wantEqual(t, "doubt line", r.b.Returns(queue.DoubtMarkerPosition), 0)
}

// Without a count, the first attempt after a failover would not count towards the limit.
func TestMarkedBacklogGetsCountsIfThereIsADeliveryLimit(t *testing.T) {
	r := counting(t, queue.Options{}, "a")
	r.set(queue.Settings{CountDeliveries: true, DeliveryLimit: limit(5)})
	r.doubt = true
	r.failover("a", len(r.b.log), false)
	r.get("c", 1)
	r.wantReturns(1)
}

func TestStreamIsNotMarkedAsDeliveredAndNeitherIsAnEmptyQueue(t *testing.T) {
	for _, r := range []*rig{streamOf(t, queue.Limits{}, "a"), newRig(t, queue.Options{})} {
		r.must(r.proc.MarkPossiblyDelivered())
		wantEqual(t, "marks", r.logged('d'), 0)
	}
}

func TestRestoredMessageExpiresAtItsOwnTime(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.beginRestore(false)
	r.restore(1, queue.RestoreMessage{Message: message.Message{Body: body("a"), Expiry: 100}, KeepExpiry: true})
	wantEqual(t, "time of waking", r.proc.NextWakeTime(), 100)
}

func TestRestoredDeadLetterKeepsItsReason(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{DeadLetter: true, KeepLetters: true})
	r.beginRestore(false)
	r.restore(1, queue.RestoreMessage{Returns: queue.DeathMark + int(queue.ReasonDeliveryLimit)})
	r.stable()
	wantEqual(t, "reason", r.letters[0].Reason, queue.ReasonDeliveryLimit)
}

func TestRestoredMessageDoesNotWaitInAQueueWithoutRetries(t *testing.T) {
	r := newRig(t, queue.Options{})
	_, err := r.beginRestore(false).Append(1, []queue.RestoreMessage{{Due: 5000}})
	r.must(err)
	r.wantDelayed(0, 1)
}

func TestOnlyAnOriginWithoutNodeAndQueueIsARestore(t *testing.T) {
	wantEqual(t, "a restore", queue.IsRestore(restoreID), true)
	wantEqual(t, "a dead letter", queue.IsRestore(letterID), false)
}

// A Flush that leaves deliveries undone has not given every message its chance, so it must neither trim the queue nor forget them.
func TestWaitingPublishDoesNotHideThatDeliveriesAreLeft(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{FlushDeliveries: 1}})
	r.fill("a b c")
	r.set(queue.Settings{Majority: true})
	r.proc.SetInSync(false)
	r.pub("b", 1, "waits")
	r.direct("c", &protocol.Call{Op: protocol.OpConsume, Consumer: protocol.Consumer{ID: 1}})
	for range 2 {
		_, more, err := r.proc.Flush(true, held)
		r.must(err)
		wantEqual(t, "another Flush is needed", more, true)
	}
}

func TestClassicQueueIgnoresTheNotesOfConsumers(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("a")
	r.get("c", 1)
	r.atts["c"].Annotate(ch(1), r.ids["ca"], []byte("note"))
	r.requeue("c", 1, "a")
	r.get("c", 1)
	wantEqual(t, "properties", r.call.Get.Message.Properties, nil)
}

func TestRestoreHasRoomInAStreamUpToItsRetention(t *testing.T) {
	const each = 2 + queue.RetainedOverhead
	r := streamOf(t, queue.Limits{}, "aa")
	restore := r.beginRestore(false)
	for most, want := range map[int64]int{3 * each: 2, 3*each - 1: 1} {
		r.set(queue.Settings{Retention: queue.Retention{MaxBytes: limit(most)}})
		wantEqual(t, "messages that fit", restore.RoomFor(backup("bb cc dd")), want)
	}
}

func TestQueueThatCountsAtReturnsRaisesNoDoubtLineAtAFailover(t *testing.T) {
	r := newRig(t, queue.Options{Attempts: inBody{}})
	r.fill("a")
	r.doubt = true
	r.failover("a", len(r.b.log), false)
	r.get("c", 1)
	r.atts["c"].MarkUnseen(ch(1), r.idsOf("c", []string{"a-0"}))
	r.requeue("c", 1, "a-0")
	wantEqual(t, "doubt line", r.b.Returns(queue.DoubtMarkerPosition), 0)
}
