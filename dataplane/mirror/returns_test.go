package mirror

import (
	"maps"
	"slices"
	"testing"

	"warren/dataplane/gm"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// A mirror that is promoted knows how often the messages that it holds came back. It tells a mirror that joins, and changes wait for
// room on the ring.
func TestReturnsOutliveTheMaster(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(3)
	g.hear(mA, encodeReturns([]returnCount{{1, 4, 0}, {2, 1, 0}, {3, 2, 0}, {9, 1, 0}}))
	g.hear(mA, encodeRemove([]backingqueue.Range{{First: 2, Last: 2}}, uint8(queue.ReasonAcked), 1))
	if got := countsOf(g.rep); len(got) != 3 {
		t.Errorf("the mirror keeps the count of a message that is gone: %v", got)
	}
	g.assign(5, 2, mB, 1, mB)
	g.closed(mA)
	g.role(Master)
	if got := countsOf(g.rep); !maps.Equal(got, map[uint64]int{1: 4, 3: 2}) {
		t.Fatalf("the new master counts %v", got)
	}
	told := func(want ...returnCount) {
		t.Helper()
		g.flush()
		if got := g.lastOf(opDelivered).returns; !slices.Equal(got, want) {
			t.Fatalf("told %v, want %v", got, want)
		}
	}
	g.assign(6, 2, mB, 1, mB, mC)
	told(returnCount{1, 4, 0}, returnCount{3, 2, 0})

	b := g.rep.Backing()
	g.full = true
	for n := range 2 * defaultLimits.OutboxOperations {
		b.SetReturns(1, n+1)
		g.flush()
	}
	g.full = false
	g.must(g.rep.Output(gm.Output{Kind: gm.WindowOpen}))
	told(returnCount{1, 2 * defaultLimits.OutboxOperations, 0})

	b.SetReturns(3, 3)
	_, err := b.Remove([]backingqueue.Range{{First: 1, Last: 100}}, queue.ReasonPurged, 0)
	g.must(err)
	if left := g.rep.returns; len(left.pages)+len(left.unsent) > 0 {
		t.Errorf("after a purge: %v", left)
	}
}

// The mark of a dead letter is no hint: a removal behind it is stable only when every copy has the mark on its disk.
func TestDeathMarksAreDurableWithTheNextRemoval(t *testing.T) {
	mark := returnCount{1, queue.DeathMark + int(queue.ReasonRejected), 0}
	g := newRig(t, mB, nil)
	g.mirror(1)
	g.sync()
	g.hear(mA, encodeReturns([]returnCount{mark}))
	g.flush()
	if g.persisted[mA] == g.from[mA] {
		t.Error("a mirror calls a mark persisted that its disk lacks")
	}
	g.sync()
	if g.persisted[mA] != g.from[mA] {
		t.Error("a mirror does not call a mark persisted that its disk has")
	}

	g.assign(5, 2, mB, 2, mB, mC)
	g.closed(mA)
	g.progress(g.number, g.number)
	g.role(Master)
	before := g.number
	g.events = nil
	g.rep.Backing().SetReturns(mark.seq, mark.count+1)
	_, err := g.rep.Backing().Remove([]backingqueue.Range{{}}, queue.ReasonDropped, 0)
	g.must(err)
	g.sync()
	g.progress(g.number, before)
	g.wants("before the mirrors have stored the mark")
	g.progress(g.number, g.number)
	g.wants("afterwards", "stable 1")
}

func countsOf(r *Replica) map[uint64]int {
	counts := map[uint64]int{}
	r.Attempts(func(position uint64, count int, _ clock.Even) { counts[position] = count })
	return counts
}

func TestNewMasterFindsRetriesAndDeadLetters(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(5)
	dead := queue.DeathMark + int(queue.ReasonRejected)
	g.hear(mA, encodeReturns([]returnCount{{1, 1, 0}, {2, 2, 7000}, {3, dead, 0}, {4, queue.DeathMark, 0}, {5, dead, 0}}))
	g.succeed(0)
	b := g.rep.Backing()
	b.SetRetryTime(1, 9000)
	if got := maps.Collect(b.RetryTimes()); !maps.Equal(got, map[uint64]clock.Even{1: 9000, 2: 7000}) || b.RetryTime(2) != 7000 || b.Returns(1) != 1 {
		t.Errorf("retries are due at %v, and the first message has come back %d times", got, b.Returns(1))
	}
	if got := slices.Collect(b.DeathMarks()); !slices.Equal(got, []uint64{3, 5}) {
		t.Errorf("dead letters are at %v", got)
	}
}
