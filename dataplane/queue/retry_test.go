package queue_test

import (
	"fmt"
	"testing"

	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/clock"
)

func retrying() queue.Settings {
	return queue.Settings{
		CountDeliveries: true, Retry: queue.Retry{Attempts: inBody{}, Failed: true, Returned: true, Min: 100, Max: 250},
	}
}

// withDelayed is a queue whose messages all wait until the time 100.
func withDelayed(t *testing.T, opt queue.Options, bodies ...string) *rig {
	r := newRig(t, opt)
	r.set(retrying())
	r.pub("b", 1, bodies...)
	r.stable()
	for _, body := range bodies {
		r.get("c", 1)
		r.requeue("c", 1, body+"-0")
	}
	r.seen = nil
	r.wantDelayed(len(bodies), 0)
	return r
}

func (r *rig) wantDelayed(delayed, ready int) {
	r.t.Helper()
	if c := r.proc.Counters(); c.Delayed != delayed || c.Ready != ready {
		r.t.Fatalf("%d messages are delayed and %d ready, want %d and %d", c.Delayed, c.Ready, delayed, ready)
	}
}

func TestDelayGrowsAndHoldsUpNobody(t *testing.T) {
	for _, priorities := range []int{0, 3} {
		r := withDelayed(t, queue.Options{Priorities: priorities}, "m")
		r.consume("c", 1, origin.Consume{Prefetch: 1})
		r.pub("b", 1, "n")
		r.want("c1 n-0")
		r.ack("c", 1, "n-0")
		for i, due := range []clock.Even{100, 300, 550, 800} {
			r.at(due - 1)
			r.want()
			if r.proc.NextWakeTime() != due {
				t.Fatalf("the queue wakes at %d, want %d", r.proc.NextWakeTime(), due)
			}
			r.at(due)
			r.want(fmt.Sprintf("c1 m-%d again", i+1))
			r.requeue("c", 1, fmt.Sprint("m-", i+1))
		}
	}
}

func TestPolicyShortensAndEndsDelays(t *testing.T) {
	r, s := withDelayed(t, queue.Options{}, "m", "n"), retrying()
	s.Retry.Max = 30
	r.set(s)
	if r.proc.NextWakeTime() != 30 {
		t.Errorf("the queue wakes at %d, want 30", r.proc.NextWakeTime())
	}
	r.set(queue.Settings{})
	r.wantDelayed(0, 2)
	r.consume("c", 1, origin.Consume{})
	r.want("c1 m again", "c1 n again")
}

func TestDelayedMessagesAreInTheQueue(t *testing.T) {
	r, s := withDelayed(t, queue.Options{}, "l", "m", "n"), retrying()
	s.MaxLength, s.Expires = limit(2), limit(10)
	r.set(s)
	r.wantHeld("m n")
	r.pub("b", 1, "o")
	r.wantHeld("n o")
	r.get("c", 1)
	r.at(50)
	r.want("c1 o-0") // and the queue does not expire

	answers := func(_ uint64, err error) uint64 {
		r.must(err)
		r.run()
		r.stable()
		return r.call.Messages
	}
	c := r.atts["c"]
	if client, mover := answers(c.Depth(ch(1))), answers(c.Depth(ch(2|protocol.ResendMark))); client != 0 || mover != 1 {
		t.Errorf("a client counts %d messages and a mover %d, want 0 and 1", client, mover)
	}
	answers(c.PrepareDelete(ch(1), false, true))
	if r.call.Code != protocol.ErrNotEmpty {
		t.Errorf("if-empty gets %v", r.call.Code)
	}
	if purged := answers(c.Purge(ch(1))); purged != 1 {
		t.Errorf("%d messages are purged, want 1", purged)
	}
	r.wantHeld("o")
	r.wantDelayed(0, 0)
}

// The next master hears of both returns again. One of them is history, since the consumer has that message once more.
func TestReturnThatMissedItsMasterIsDelayed(t *testing.T) {
	r := withDelayed(t, queue.Options{}, "m")
	r.at(100)
	r.pub("b", 1, "n")
	r.stable()
	r.consume("c", 1, origin.Consume{})
	r.cut["c"] = true
	r.requeue("c", 1, "n-0")
	r.cut["c"], r.seen = false, nil
	r.failover("b", len(r.b.log), true)
	r.want()
	r.wantDelayed(1, 0)
	r.at(1000)
	r.want("c1 n-1 again")
}

func TestEarlierDoubtCostsNoRetry(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.pub("b", 1, "m")
	r.stable()
	for _, r.doubt = range []bool{true, false} {
		r.failover("b", len(r.b.log), false)
	}
	r.set(retrying())
	r.seen = nil
	r.get("c", 1)
	r.want("c1 m-0 again")
}

func TestRestoredMessagesWaitUnderTheQueuesOwnRules(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(retrying())
	r.at(1000)
	restore := r.proc.Restore(queue.RestoreOrigin(7, 1))
	fill := func() {
		_, err := restore.Append(1, []queue.RestoreMessage{{Returns: 1, Due: 900}, {Returns: 1, Due: 1100}, {Returns: 2, Due: 9000}})
		r.must(err)
		r.stable()
		r.wantDelayed(2, 1)
	}
	r.must(restore.Begin(false, false))
	fill()
	r.must(restore.Rewind(false))
	r.wantDelayed(0, 0)
	fill()
	r.at(1100)
	r.wantDelayed(1, 2)
	r.at(1250) // the maximum
	r.wantDelayed(0, 3)
}

func TestReturnThatMissedItsMasterIsDelayedOnlyIfThePolicySaysSo(t *testing.T) {
	r, s := newRig(t, queue.Options{}), retrying()
	s.Retry.Returned = false
	r.set(s)
	r.fill("m")
	r.get("c", 1)
	r.cut["c"] = true
	r.atts["c"].Return(ch(1), r.idsOf("c", []string{"m-0"}), origin.Return{ByClient: true, Cause: protocol.Returned})
	r.run()
	r.cut["c"] = false
	r.failover("b", len(r.b.log), true)
	r.wantDelayed(0, 1)
}
