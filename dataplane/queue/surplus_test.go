package queue_test

import (
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
)

// withSurplus is a queue that a restore has filled with four messages of one byte, whatever its limits are.
func withSurplus(t *testing.T, s queue.Settings) *rig {
	r := newRig(t, queue.Options{})
	r.set(s)
	restore := r.beginRestore(false)
	restore.Exempt()
	r.restore(1, backup("a b c d")...)
	r.must(restore.End())
	r.run()
	return r
}

// finish gets and acknowledges messages.
func (r *rig) finish(bodies ...string) {
	r.t.Helper()
	for _, b := range bodies {
		r.get("c", 1)
		r.ack("c", 1, b)
	}
}

func TestSurplusRaisesTheLimitsUntilItsMessagesHaveLeft(t *testing.T) {
	for surplus, s := range map[info.LimitIncrease]queue.Settings{{Messages: 4}: {MaxLength: limit(2)}, {Bytes: 4}: {MaxBytes: limit(2)}} {
		r := withSurplus(t, s)
		r.failover("c", len(r.b.log), true)
		r.fill("e f g")
		r.wantHeld("b c d e f g")
		r.finish("b", "c")
		wantEqual(t, "with its last message", r.proc.LimitIncrease(), surplus)
		r.finish("d")
		wantEqual(t, "while the queue is beyond its own limit", r.proc.LimitIncrease(), surplus)
		r.finish("e")
		wantEqual(t, "within the limit", r.proc.LimitIncrease(), info.LimitIncrease{})
		r.failover("b", len(r.b.log), false)
		r.fill("h")
		r.wantHeld("g h")
	}
}

func TestSurplusLastsForItsLastMessage(t *testing.T) {
	r := withSurplus(t, queue.Settings{MaxLength: limit(2)})
	r.finish("a", "b", "c")
	r.fill("e f g")
	r.wantHeld("d e f g")
}

func TestOnlyAStricterLimitEndsASurplus(t *testing.T) {
	for name, c := range map[string]struct {
		next queue.Settings
		left string
	}{
		"same":   {queue.Settings{MaxLength: limit(2)}, "a b c d"},
		"higher": {queue.Settings{MaxLength: limit(3)}, "a b c d"},
		"lower":  {queue.Settings{MaxLength: limit(1)}, "d"},
		"new":    {queue.Settings{MaxLength: limit(2), MaxBytes: limit(100)}, "c d"},
	} {
		t.Run(name, func(t *testing.T) {
			r := withSurplus(t, queue.Settings{MaxLength: limit(2)})
			r.set(c.next)
			r.wantHeld(c.left)
		})
	}
}

func TestQueueThatDropsNothingHasNoSurplus(t *testing.T) {
	r := withSurplus(t, queue.Settings{MaxLength: limit(2), Overflow: queue.RejectPublish})
	wantEqual(t, "surplus", r.proc.LimitIncrease(), info.LimitIncrease{})
}

func TestSealKeepsWhatConsumersGiveBackToAFullQueue(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{MaxLength: limit(2), Held: queue.HeldBySeal})
	r.consume("c", 1, origin.Consume{Prefetch: 2})
	r.fill("a b")
	wantEqual(t, "surplus of a queue within its limit", r.proc.LimitIncrease(), info.LimitIncrease{})
	r.fill("c")
	r.atts["c"].CloseChannel(ch(1))
	r.run()
	r.wantHeld("a b c")
}

func TestTargetOfARestoreSheltersDeadLettersForAMinute(t *testing.T) {
	r, s := newRig(t, queue.Options{}), queue.Settings{MaxLength: limit(1), Overflow: queue.RejectPublish, Held: queue.HeldAsTarget}
	r.set(s)
	r.fill("a refused")
	r.letter("b", 1, "during")
	s.Held = queue.NotHeld
	r.set(s)
	r.at(59_999)
	r.letter("b", 2, "after")
	r.at(60_000)
	r.letter("b", 3, "late")
	r.wantHeld("a during after")
}

func TestShelterEndsWhenConsumersHaveEmptiedTheQueue(t *testing.T) {
	r, s := newRig(t, queue.Options{}), queue.Settings{MaxLength: limit(1), Overflow: queue.RejectPublish, Held: queue.HeldBySeal}
	r.set(s)
	s.Held = queue.NotHeld
	r.set(s)
	r.letter("b", 1, "a")
	r.letter("b", 2, "b")
	r.consume("c", 1, origin.Consume{Prefetch: 1})
	r.letter("b", 3, "c")
	r.ack("c", 1, "a")
	r.ack("c", 1, "b")
	r.letter("b", 4, "d")
	r.letter("b", 5, "refused")
	r.wantHeld("c d")
}

func TestShelterOfAnEmptyQueueLastsUntilAConsumerComes(t *testing.T) {
	r, s := newRig(t, queue.Options{}), queue.Settings{MaxLength: limit(1), Overflow: queue.RejectPublish, Held: queue.HeldBySeal}
	r.set(s)
	s.Held = queue.NotHeld
	r.set(s)
	r.letter("b", 1, "a")
	r.letter("b", 2, "b")
	r.wantHeld("a b")
}

// One Flush makes only so many dead letters. The count leaves out what the queue is about to drop, and nothing of the surplus.
func TestCountOfAnOverflowingQueueIncludesItsSurplus(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{FlushDiscards: 1, CallDelay: 1}})
	r.set(queue.Settings{MaxLength: limit(2), DeadLetter: true})
	restore := r.beginRestore(false)
	restore.Exempt()
	r.restore(1, backup("a b c d")...)
	r.must(restore.End())
	r.run()
	for range 8 {
		_, err := r.atts["c"].Publish(ch(1), message.Message{Body: body("m")})
		r.must(err)
	}
	r.called(r.atts["c"].Depth(ch(2)))
	wantEqual(t, "messages", r.call.Messages, 6)
}
