package queue_test

import (
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/clock"
)

// This file tests which message is at the head of a queue, and what becomes of it when it dies there.

func TestQueueWakesForTheEarliestExpiryOfAllPriorities(t *testing.T) {
	r := newRig(t, queue.Options{Priorities: 4})
	for priority, expiry := range []clock.Even{200, 100, 300, 0} {
		r.send("b", 1, message.Message{Priority: uint8(priority), Expiry: expiry})
	}
	wantEqual(t, "time of waking", r.proc.NextWakeTime(), 100)
}

func TestOneFlushMakesOnlySoManyLetters(t *testing.T) {
	for name, s := range map[string]queue.Settings{"expired": {TTL: limit(10)}, "dropped": {MaxLength: limit(0)}} {
		r := newRig(t, queue.Options{Limits: queue.Limits{FlushDiscards: 2}})
		r.set(queue.Settings{TTL: s.TTL})
		r.fill("a b c d e")
		s.DeadLetter = true
		r.proc.Configure(s)
		r.proc.SetTime(10)
		_, more, err := r.proc.Flush(true, held)
		r.must(err)
		wantEqual(t, name+" messages", r.proc.Counters().DeadLetters, 2)
		wantEqual(t, "another Flush is needed", more, true)
	}
}

// The next master may have room for a dropped message, and deliver it although its letter has left. An expired message stays expired.
func TestOnlyADroppedLetterIsMarkedAsDelivered(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{DeadLetter: true, MaxLength: limit(1), TTL: limit(10)})
	r.fill("dropped expired")
	r.at(10)
	r.stable()
	r.proc.LettersParked(positions(r.letters...))
	wantEqual(t, "marks", [2]bool{r.b.IsMarkedDelivered(1), r.b.IsMarkedDelivered(2)}, [2]bool{true, false})
	r.wantReturns(queue.DeathMark+int(queue.ReasonDropped), 0)
}

func TestNextMasterSendsAMarkedLetterWithItsReason(t *testing.T) {
	r := rejectedLetter(t)
	wantEqual(t, "the first attempt may be a repeat", r.letters[0].MaybeSentBefore, false)
	r.proc.LettersParked(positions(r.letters[0]))
	r.stable()
	r.failover("b", len(r.b.log), true)
	r.stable()
	wantEqual(t, "letters", len(r.letters), 2)
	wantEqual(t, "reason", r.letters[1].Reason, queue.ReasonRejected)
	wantEqual(t, "the second attempt may be a repeat", r.letters[1].MaybeSentBefore, true)
}

func TestLetterThatWasNotSentCanBeNeitherParkedNorFinished(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{DeadLetter: true})
	r.fill("a b")
	r.get("c", 1)
	r.reject("c", 1, "a")
	early := []protocol.Position{{Epoch: 1, Seq: 1}, {Epoch: 1, Seq: 2}}
	r.proc.LettersParked(early)
	r.must(r.proc.LettersDone(early))
	r.wantReturns(0, 0)
	r.stable()
	wantEqual(t, "letters", len(r.letters), 1)
}

func TestKeptLettersCountTowardsTheLimits(t *testing.T) {
	for _, s := range []queue.Settings{{MaxLength: limit(2)}, {MaxBytes: limit(2)}} {
		r := rejectedLetter(t)
		s.DeadLetter, s.KeepLetters, s.Overflow = true, true, queue.RejectPublish
		r.set(s)
		r.seen = nil
		r.pub("b", 1, "c")
		r.want("b1 nacked 3-3")
	}
}

func TestRefusedPublishBecomesALetterOnlyUnderRejectPublishDLX(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{DeadLetter: true, MaxLength: limit(0), Overflow: queue.RejectPublish})
	r.pub("b", 1, "a")
	r.stable()
	r.want("b1 nacked 1-1")
}

func TestPublishWaitsWhileDroppedMessagesHaveNoRoomAsLetters(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{PendingLetters: 1}})
	r.set(queue.Settings{DeadLetter: true, MaxBytes: limit(1)})
	r.fill("a b cc")
	r.wantHeld("a b")
	r.sendLetter() // two full queues must not wait for each other
	r.wantHeld("a b dead")
}

func TestLettersBeyondTheirRecordsKeepTheQueuesSizeRight(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{PendingLetters: 1}})
	r.set(queue.Settings{DeadLetter: true})
	r.fill("a bb cccc")
	r.get("c", 1)
	r.get("c", 1)
	r.reject("c", 1, "a", "bb")
	r.stable()
	r.done(0)
	r.stable()
	wantEqual(t, "ready bytes", r.proc.Counters().ReadyBytes, 4)
	wantEqual(t, "reason", r.letters[1].Reason, queue.ReasonRejected)
}

func TestRequeuedMessageThatIsGoneIsPassedOver(t *testing.T) {
	for _, o := range []queue.Options{{}, {Priorities: 2}, {Attempts: attemptCounter{}}} {
		r := newRig(t, o)
		r.fill("a b c")
		r.get("c", 1)
		r.set(queue.Settings{Paused: true})
		r.requeue("c", 1, "a")
		r.b.Drop(ranges(1, 1))
		r.seen = nil
		r.consume("c", 1, origin.Consume{})
		r.set(queue.Settings{})
		r.want("c1 b", "c1 c")
	}
}

func TestRequeueGoesToTheTailOfAPriorityQueueUnlessItHasASingleActiveConsumer(t *testing.T) {
	for single, want := range map[bool]string{false: "c1 b-0", true: "c1 a-1 again"} {
		r := newRig(t, queue.Options{Priorities: 2, Attempts: inBody{}, SingleActive: single})
		r.fill("a b")
		r.consume("c", 1, origin.Consume{Prefetch: 1})
		r.want("c1 a-0")
		r.requeue("c", 1, "a-0")
		r.want(want)
	}
}

func TestPurgeSparesAMessageThatLeavesInTheSameFlush(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("a b c")
	r.direct("c", &protocol.Call{Op: protocol.OpGet, NoAck: true})
	r.direct("c", &protocol.Call{Op: protocol.OpPurge})
	r.run()
	for _, op := range r.b.log {
		if op.reason == queue.ReasonPurged {
			wantEqual(t, "purged positions", op.ranges, ranges(2, 3))
		}
	}
	wantEqual(t, "purged messages", r.proc.Counters().Discards.Purged, 2)
}

func TestDelayedMessagesOfOneTimeLeaveInOrderAfterALongLoad(t *testing.T) {
	r := newRig(t, queue.Options{Delays: byBody{}, Limits: queue.Limits{FlushReads: 2}})
	r.set(queue.Settings{DeadLetter: true})
	r.fill("10 010 0010 00010 5")
	r.cut["c"] = true
	r.failover("a", len(r.b.log), false)
	reads := 0
	r.b.read = func() { reads++ }
	delete(r.atts, "c")
	r.must(r.proc.SetNodes(r.ups()))
	_, more, err := r.proc.Flush(true, held)
	r.must(err)
	wantEqual(t, "reads of the first Flush", reads, 2)
	wantEqual(t, "another Flush is needed", more, true)
	r.at(10)
	r.stable()
	wantEqual(t, "released", r.released(), []string{"5", "10", "010", "0010", "00010"})
}

func TestPurgeCountsOnlyDelayedMessagesThatAreNotDue(t *testing.T) {
	r := newRig(t, queue.Options{Delays: byBody{}, Limits: queue.Limits{PendingLetters: 1}})
	r.set(queue.Settings{DeadLetter: true})
	r.fill("11 5 10")
	r.at(10)
	r.called(r.atts["b"].Purge(ch(1)))
	r.stable()
	r.wantHeld("5 10")
	wantEqual(t, "purged", r.call.Messages, 1)
	wantEqual(t, "messages that are being forwarded", r.proc.Counters().DeadLetters, 1)
}

func TestRetryThatIsDueAtAFailoverIsReady(t *testing.T) {
	r := withDelayed(t, queue.Options{}, "a")
	r.cut["c"] = true
	r.at(100)
	r.must(r.proc.Promote(r.b, 2, false))
	r.wantDelayed(0, 1)
}
