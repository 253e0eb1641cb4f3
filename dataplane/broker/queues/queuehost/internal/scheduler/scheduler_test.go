package scheduler

import (
	"slices"
	"testing"

	"warren/dataplane/mirror"
)

const (
	huge   = 1 << 30
	medium = 1 << 20 // fills a place, but counts as small
	tiny   = 100
)

// rig gives jobs names, and records which of them were woken.
type rig struct {
	*Scheduler
	t     *testing.T
	jobs  map[string]*Job
	woken []string
}

func newRig(t *testing.T) *rig {
	limits := mirror.DefaultLimits()
	return &rig{Scheduler: New(&limits), t: t, jobs: map[string]*Job{}}
}

func (r *rig) ask(node, name string, urgency Urgency, bytes uint64) (before int) {
	if r.jobs[name] == nil {
		r.jobs[name] = &Job{Node: node, Wake: func() { r.woken = append(r.woken, name) }}
	}
	_, before = r.RequestSlot(r.jobs[name], urgency, bytes)
	return before
}

func (r *rig) running() (names []string) {
	for name, j := range r.jobs {
		if j.running {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (r *rig) expect(want ...string) {
	r.t.Helper()
	if got := r.running(); !slices.Equal(got, want) {
		r.t.Fatalf("%v run, want %v", got, want)
	}
}

func TestTransfersRunToTheirEndInTheOrderOfArrival(t *testing.T) {
	r := newRig(t)
	for i, name := range []string{"a", "b", "c", "d"} {
		if before := r.ask("n", name, OneCopy, huge); before != i {
			t.Errorf("%d jobs come before %s", before, name)
		}
	}
	r.expect("a", "b")
	r.Leave(r.jobs["a"])
	r.expect("b", "c")
	if !slices.Equal(r.woken, []string{"c"}) {
		t.Errorf("%v were woken", r.woken)
	}
}

func TestUrgentTransferTakesThePlaceOfTheLastOne(t *testing.T) {
	r := newRig(t)
	r.ask("n", "replicated 1", Replicated, huge)
	r.ask("n", "replicated 2", Replicated, huge)
	r.ask("n", "one copy", OneCopy, huge)
	r.expect("one copy", "replicated 1")
	r.ask("n", "cannot confirm", CannotConfirm, huge)
	r.expect("cannot confirm", "one copy")
	r.ask("n", "replicated 2", CannotConfirm, huge) // its other mirrors have died
	r.expect("cannot confirm", "replicated 2")
}

func TestHugeTransfersLeaveAPlaceForSmallOnes(t *testing.T) {
	r := newRig(t)
	for _, name := range []string{"a", "b", "c"} {
		r.ask("n", name, CannotConfirm, huge)
	}
	r.ask("n", "small 1", Replicated, medium)
	r.ask("n", "small 2", Replicated, medium)
	r.expect("a", "b", "small 1")
}

func TestTinyTransfersShareAPlace(t *testing.T) {
	r := newRig(t)
	for i := range 1000 {
		r.ask("n", string(rune('a'+i)), OneCopy, tiny)
	}
	if got := len(r.running()); got != 3*sharesOfPlace {
		t.Errorf("%d tiny transfers run", got)
	}
}

func TestSlowNodeHoldsUpNoOther(t *testing.T) {
	r := newRig(t)
	for _, name := range []string{"a", "b", "c"} {
		r.ask("slow", name, CannotConfirm, huge)
	}
	r.ask("fast", "d", Replicated, huge)
	r.expect("a", "b", "d")
}

func TestReturningJobKeepsItsRank(t *testing.T) {
	r := newRig(t)
	for _, name := range []string{"a", "b", "c"} {
		r.ask("n", name, OneCopy, huge)
	}
	r.Leave(r.jobs["a"])
	r.ask("n", "a", OneCopy, huge)
	r.expect("a", "b")
	for _, j := range r.jobs {
		r.Leave(j)
	}
	if len(r.lines) > 0 {
		t.Error("an empty line is kept")
	}
}

func TestSpareBuffersAreBounded(t *testing.T) {
	r := newRig(t)
	r.Recycle(make([]byte, 10))
	r.Recycle(make([]byte, 100<<20))
	if len(r.buffers) > 0 {
		t.Fatal("a buffer of an unusual size is kept")
	}
	used := append(r.Buffer(), "batch"...)
	r.Recycle(used)
	if again := r.Buffer(); len(again) > 0 || &again[:1][0] != &used[0] {
		t.Error("the buffer is not used again, or is not empty")
	}
	for range 2 * spareBuffers {
		r.Recycle(make([]byte, r.bufferSize()))
	}
	if len(r.buffers) != spareBuffers {
		t.Errorf("%d buffers are kept", len(r.buffers))
	}
}
