package queue_test

import (
	"math"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/selection"
)

func TestOperatorSeesTheStateOfEachMessage(t *testing.T) {
	r, s := newRig(t, queue.Options{}), retrying()
	s.DeadLetter = true
	r.set(s)
	r.fill("gone held dead delayed lent ready")
	for range 4 {
		r.get("c", 1)
	}
	r.ack("c", 1, "gone-0")
	r.reject("c", 1, "dead-0")
	r.requeue("c", 1, "delayed-0")
	r.proc.Lend(5, 4)
	type seen struct {
		state   selection.State
		returns int
	}
	var got []seen
	for seq := range uint64(7) {
		state, returns := r.proc.StateOf(seq + 1)
		got = append(got, seen{state, returns})
	}
	wantEqual(t, "states", got, []seen{
		{selection.Gone, 0}, {selection.Held, 0}, {selection.Leaving, 0}, {selection.Delayed, 1},
		{selection.Moving, 0}, {selection.Ready, 0}, {selection.Gone, 0},
	})
	c := r.proc.Counters()
	wantEqual(t, "ready, unacknowledged and dead", [3]int{c.Ready, c.Unacked, c.DeadLetters}, [3]int{1, 2, 1})
	wantEqual(t, "bytes of the ready and the delayed message", c.ReadyBytes, 12)

	r.at(100)
	r.get("c", 1)
	_, returns := r.proc.StateOf(4)
	wantEqual(t, "returns during the second attempt", returns, 1)
}

func TestLentMessageComesBackAsItWas(t *testing.T) {
	for _, priorities := range []int{0, 3} {
		r := newRig(t, queue.Options{Priorities: priorities})
		r.fill("a b c d e")
		r.get("c", 1)
		r.requeue("c", 1, "a")
		for _, seq := range []uint64{1, 2, 5} {
			r.proc.Lend(seq, 1)
		}
		r.get("c", 1)
		r.want("c1 a", "c1 c")
		for _, seq := range []uint64{5, 2, 1} {
			r.proc.PutBack(seq)
		}
		r.wantCounts(4, 1)
		r.consume("c", 1, origin.Consume{})
		r.want("c1 a again", "c1 b", "c1 d", "c1 e")
	}
}

func TestLentMessageKeepsTheTimeOfItsRetry(t *testing.T) {
	r := withDelayed(t, queue.Options{}, "m")
	r.proc.Lend(1, 1)
	r.wantDelayed(0, 0)
	r.proc.PutBack(1)
	r.consume("c", 1, origin.Consume{})
	r.at(99)
	r.want()
	r.at(100)
	r.want("c1 m-1 again")
}

func TestPurgeSparesALentMessage(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("a b c")
	r.proc.Lend(2, 1)
	r.called(r.atts["c"].Purge(ch(1)))
	r.proc.PutBack(2)
	r.consume("c", 1, origin.Consume{})
	r.want("c1 b")
}

func TestDiscardedMessagesCountAsPurgedUnlessTheyHaveMoved(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("a b c d e")
	for seq := range uint64(4) {
		r.proc.Lend(seq+1, 1)
	}
	r.proc.Discard([]uint64{3, 1}, false)
	r.proc.Discard([]uint64{2}, true)
	r.proc.Discard([]uint64{4}, false)
	r.wantHeld("e")
	r.wantCounts(1, 0)
	wantEqual(t, "purged", r.proc.Counters().Discards.Purged, 3)
}

func TestBarrierWaitsForTheCopiesThatCount(t *testing.T) {
	for _, majority := range []bool{false, true} {
		r := newRig(t, queue.Options{})
		r.set(queue.Settings{Majority: majority, Reserve: true})
		barrier := r.proc.Barrier()
		want := func(when string, stored, passed bool) {
			t.Helper()
			isStored, err := r.proc.Stored(barrier)
			r.must(err)
			hasPassed, err := r.proc.Passed(barrier)
			r.must(err)
			wantEqual(t, "stored and passed "+when, [2]bool{isStored, hasPassed}, [2]bool{stored, passed})
		}
		want("at first", false, false)
		r.proc.SetInSync(false)
		r.stable()
		want("while a copy is away", !majority, false)
		r.proc.SetInSync(true)
		want("with all copies", true, true)
		r.failover("b", len(r.b.log), true)
		_, err := r.proc.Stored(barrier)
		wantEqual(t, "in the next term", err, queue.ErrIdle)
	}
}

func (r *rig) wantInTurn(end uint64, skip, count int, want ...uint64) {
	r.t.Helper()
	got, known := r.proc.DeliveryOrder(end, skip, count)
	wantEqual(r.t, "the order is known", known, true)
	wantEqual(r.t, "positions in turn", got, want)
}

func TestListFollowsTheOrderOfDelivery(t *testing.T) {
	r := newRig(t, queue.Options{Attempts: inBody{}})
	r.fill("a b c d")
	r.get("c", 1)
	r.get("c", 2)
	r.get("c", 1)
	wantEqual(t, "reorders before a requeue", r.proc.Reorders(), false)
	r.requeue("c", 1, "a-0")
	r.atts["c"].CloseChannel(ch(2))
	r.fill("e f")
	wantEqual(t, "reorders after a requeue", r.proc.Reorders(), true)
	r.wantInTurn(math.MaxUint64, 0, 10, 2, 4, 1, 5, 6)
	r.wantInTurn(math.MaxUint64, 1, 2, 4, 1)
	r.wantInTurn(math.MaxUint64, 0, 1, 2)
	r.wantInTurn(5, 0, 10, 2, 4, 1)
	r.consume("c", 1, origin.Consume{})
	r.want("c1 b-1 again", "c1 d-0", "c1 a-1 again", "c1 e-0", "c1 f-0")
}

func TestListOfAPriorityQueueBeginsWithTheHighestPriority(t *testing.T) {
	r := newRig(t, queue.Options{Priorities: 3, Attempts: inBody{}})
	for i, priority := range []uint8{0, 2, 0, 2, 9, 1} {
		r.send("b", 1, message.Message{Body: []byte{'a' + byte(i)}, Priority: priority})
	}
	r.stable()
	r.wantInTurn(math.MaxUint64, 0, 10, 2, 4, 5, 6, 1, 3)
	r.get("c", 1)
	r.get("c", 2)
	r.requeue("c", 1, "b-0")
	r.atts["c"].CloseChannel(ch(2))
	r.run()
	r.wantInTurn(math.MaxUint64, 0, 10, 4, 5, 2, 6, 1, 3)
	r.wantInTurn(math.MaxUint64, 0, 1, 4)

	r.cut["c"] = true
	r.failover("b", len(r.b.log), true)
	_, known := r.proc.DeliveryOrder(math.MaxUint64, 0, 10)
	wantEqual(t, "the order is known before the messages are sorted", known, false)
}
