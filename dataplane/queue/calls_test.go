package queue_test

import (
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/clock"
)

func TestCallWaitsOnlyAFewFlushesBehindABacklog(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{FlushDeliveries: 1, CallDelay: 2}})
	r.set(queue.Settings{Paused: true})
	r.fill("a b c d e f g h")
	r.consume("c", 1, origin.Consume{})
	r.proc.Configure(queue.Settings{})
	r.called(r.atts["b"].Depth(ch(2)))
	wantEqual(t, "ready messages at the third Flush", r.call.Messages, 5)
}

func TestCancelDuringAFailoverWaitsOnlyIfItMayEndTheQueue(t *testing.T) {
	for _, autoDelete := range []bool{false, true} {
		r := newRig(t, queue.Options{AutoDelete: autoDelete})
		r.consume("b", 1, origin.Consume{})
		r.cut["c"] = true
		r.failover("b", len(r.b.log), true)
		r.call = nil
		r.called(r.atts["b"].Cancel(ch(1), ""))
		wantEqual(t, "the cancel waits", r.call == nil, autoDelete)
	}
}

func TestPausedQueueDeliversNothingAndAsksForNothing(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{Paused: true, MaxLength: limit(1), Overflow: queue.RejectPublish})
	r.consume("c", 1, origin.Consume{})
	r.fill("a")
	r.get("c", 2)
	r.pub("b", 1, "refused")
	r.want("b1 nacked 2-2")
	wantEqual(t, "demand", r.proc.Demand(), queue.Demand{Ready: 1})
	r.set(queue.Settings{})
	r.want("c1 a")
}

func TestDemandCountsNoConsumerOfNegativePriority(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.consume("c", 1, origin.Consume{Priority: -1, Prefetch: 1})
	wantEqual(t, "with a link", r.proc.Demand(), queue.Demand{})
	r.consume("c", 2, origin.Consume{Prefetch: 1})
	wantEqual(t, "with a consumer", r.proc.Demand(), queue.Demand{Consumers: true, Waiting: true})
	r.fill("a b c")
	wantEqual(t, "with a busy consumer", r.proc.Demand(), queue.Demand{Ready: 1, Consumers: true})
}

func TestCreditedConsumerGetsWhatItIsAllowedOverAllSessions(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("a b c d e")
	r.consume("c", 1, origin.Consume{Credited: true})
	r.want()
	r.atts["c"].SetCredit(ch(1), "", 2)
	r.want("c1 a", "c1 b")
	r.failover("b", len(r.b.log), true)
	r.want()
	r.atts["c"].SetCredit(ch(1), "", 3)
	r.want("c1 c")
}

func TestPurgeIsAnsweredWhenNoCopyCanUndoIt(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{Reserve: true, Dismissible: true})
	r.fill("a b")
	r.proc.SetInSync(false)
	wantEqual(t, "stored without a purge", r.proc.PurgeStored(), false)
	r.called(r.atts["c"].Purge(ch(1)))
	wantEqual(t, "stored at once", r.proc.PurgeStored(), false)
	r.stable()
	wantEqual(t, "stored on the disks", r.proc.PurgeStored(), true)
	wantEqual(t, "answer before the reserve is dismissed", r.call, nil)
	r.set(queue.Settings{Reserve: true})
	r.proc.SetInSync(false)
	r.run()
	wantEqual(t, "purged messages", r.call.Messages, 2)
}

func TestMessagesThatLeaveWithoutAcknowledgementAreNotPurged(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("a b c")
	for range 2 {
		_, err := r.atts["c"].Get(ch(1), true)
		r.must(err)
	}
	r.called(r.atts["c"].Purge(ch(1)))
	r.stable()
	r.want("c1 a", "c1 b")
	wantEqual(t, "purged messages", r.call.Messages, 1)
}

func TestDeletionWaitsForParkedLettersOnlyIfTheyMayArrive(t *testing.T) {
	for name, c := range map[string]struct{ awaited, kept, waits bool }{
		"the target is down":   {},
		"the target is silent": {awaited: true, waits: true},
		"the letters are kept": {kept: true, waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, queue.Options{})
			r.set(queue.Settings{DeadLetter: true, KeepLetters: c.kept})
			r.fill("a")
			r.get("c", 1)
			r.reject("c", 1, "a")
			r.stable()
			r.proc.LettersParked(positions(r.letters...))
			wantEqual(t, "the wait has changed", r.proc.LettersAwaited(c.awaited), c.awaited)
			r.call = nil
			r.called(r.atts["c"].PrepareDelete(ch(1), false, true))
			r.at(4999)
			wantEqual(t, "the deletion waits", r.call == nil, c.waits)
			if c.waits {
				wantEqual(t, "wake", r.proc.NextWakeTime(), 5000)
			}
			r.at(5000)
			wantEqual(t, "answer", r.call.Code, protocol.ErrNotEmpty)
		})
	}
}

func TestQueueWakesForTheEarlierOfExpiryAndRetry(t *testing.T) {
	for expiry, wake := range map[clock.Even]clock.Even{50: 50, 150: 100} {
		r := withDelayed(t, queue.Options{}, "m")
		r.send("b", 1, message.Message{Expiry: expiry})
		wantEqual(t, "wake", r.proc.NextWakeTime(), wake)
	}
}

func TestQueueWakesForTheEarlierOfItsOwnExpiryAndAMessages(t *testing.T) {
	for expiry, wake := range map[clock.Even]clock.Even{50: 50, 150: 100} {
		r := newRig(t, queue.Options{})
		r.set(queue.Settings{Expires: limit(100)})
		r.send("b", 1, message.Message{Expiry: expiry})
		wantEqual(t, "wake", r.proc.NextWakeTime(), wake)
	}
}

func TestOutageDoesNotCountTowardsAQueuesExpiry(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{Expires: limit(100)})
	r.proc.NoteOutage(60)
	r.proc.NoteOutage(30)
	r.at(159)
	r.want()
	r.at(160)
	r.want("expires")
}

func TestAutoDeleteQueueWaitsForANewConsumerAfterASeal(t *testing.T) {
	r := newRig(t, queue.Options{AutoDelete: true})
	r.consume("c", 1, origin.Consume{})
	r.want("first consumer")
	r.set(queue.Settings{Held: queue.HeldBySeal})
	r.atts["c"].CloseChannel(ch(1))
	r.want()
	r.set(queue.Settings{})
	r.want()
	r.consume("c", 2, origin.Consume{})
	r.atts["c"].CloseChannel(ch(2))
	r.want("first consumer", "unused")
}

func TestFullQueueMakesNoDeadLetterOfWhatAShovelSendsAgain(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{MaxLength: limit(1), Overflow: queue.RejectPublishDLX, DeadLetter: true})
	r.fill("a")
	r.pub("c", protocol.ResendMark|1, "shovelled")
	r.pub("c", 2, "published")
	r.stable()
	wantEqual(t, "letters", r.released(), []string{"published"})
	wantEqual(t, "refused", r.proc.Counters().Discards.Refused, 1)
}

func TestMessageOnItsWayWithoutAcknowledgementLeavesRoomForAnother(t *testing.T) {
	for _, overflow := range []queue.Overflow{queue.DropHead, queue.RejectPublish} {
		r := newRig(t, queue.Options{})
		r.set(queue.Settings{MaxBytes: limit(1), Overflow: overflow})
		r.consume("c", 1, origin.Consume{NoAck: true, Credited: true})
		r.atts["c"].SetCredit(ch(1), "", 1)
		r.run()
		r.pub("b", 1, "a", "b")
		r.wantHeld("b")
	}
}
