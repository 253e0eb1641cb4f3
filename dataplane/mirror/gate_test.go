package mirror

import (
	"slices"
	"testing"

	"warren/dataplane/gm"
)

// testGate gives every transfer the same verdict, and records what it was asked.
type testGate struct {
	verdict Verdict
	asked   []Transfer
	sizes   []int
	lent    int // buffers that have not come back
}

func (g *testGate) Admit(t Transfer, batchBytes int) Verdict {
	g.asked, g.sizes = append(g.asked, t), append(g.sizes, batchBytes)
	return g.verdict
}

func (g *testGate) Buffer() []byte {
	g.lent++
	return make([]byte, 0, gateBuffer)
}

func (g *testGate) Recycle(b []byte) {
	if cap(b) == gateBuffer {
		g.lent--
	}
}

const gateBuffer = 300_001

func (p *pair) gated(verdict Verdict) *testGate {
	g := &testGate{verdict: verdict}
	p.a.rep.gate = g
	return g
}

// finish carries messages both ways until the mirror is synchronised.
func (p *pair) finish() {
	p.t.Helper()
	for range 100 {
		p.ring()
		p.offers()
		p.take(steps(p.a))
		p.b.sync()
		p.take(nil)
	}
	if !p.b.rep.Synchronised() {
		p.t.Fatal("the mirror is not synchronised")
	}
	p.b.holds("the mirror", p.a.seqs()...)
}

func (p *pair) ticks(n int) {
	for range n {
		p.a.must(p.a.rep.SyncTick())
	}
	p.ring()
}

func (g *rig) timesReported(kind EventKind) (n int) {
	for _, e := range g.reports {
		if e.Kind == kind {
			n++
		}
	}
	return n
}

func TestWaitingRunHoldsNothingAndLetsItsQueueServe(t *testing.T) {
	p := newPair(t, 6, SyncPolicy{Automatic: true, Blocking: true}, nil)
	gate := p.gated(AwaitTurn)
	p.offers()
	if sent := steps(p.a); len(sent) > 0 || gate.lent != 0 || p.a.rep.Blocked() {
		t.Fatalf("%d batches are sent and %d buffers held; blocked: %t", len(sent), gate.lent, p.a.rep.Blocked())
	}
	p.ticks(3 * stalledTicks)
	if s := p.a.rep.SyncState(); s.Node != "" || p.a.timesReported(SyncInterrupted) > 0 {
		t.Errorf("the wait for a turn counts as a stall: %+v", s)
	}
	gate.verdict = Pause
	if sent := steps(p.a); len(sent) > 0 || !p.a.rep.Blocked() {
		t.Errorf("a paused run sends %d batches; blocked: %t", len(sent), p.a.rep.Blocked())
	}
	gate.verdict = Proceed
	p.finish()
	if left := slices.Collect(p.a.rep.Transfers()); len(left) > 0 || gate.lent != 0 {
		t.Errorf("the transfers %+v and %d buffers are left", left, gate.lent)
	}
}

func TestComparisonNeedsNoTurn(t *testing.T) {
	p := newPair(t, 4, SyncPolicy{}, earlier(t, 4))
	gate := p.gated(AwaitTurn)
	p.finish()
	if len(gate.asked) > 0 {
		t.Errorf("the gate was asked about %+v", gate.asked)
	}
}

func TestTransferCountsOnlyWhatTheMirrorLacks(t *testing.T) {
	p := newPair(t, 100, SyncPolicy{}, earlier(t, 90))
	gate := p.gated(AwaitTurn)
	p.offers()
	steps(p.a)
	steps(p.a)
	if got, want := gate.asked[len(gate.asked)-1].Bytes, 10*p.a.rep.averageSize(); got != want {
		t.Errorf("the transfer is estimated at %d bytes, want %d", got, want)
	}
}

func TestBuffersReturnWhenTheMirrorAnswers(t *testing.T) {
	p := largePair(t, 10, 100<<10)
	gate := p.gated(Proceed)
	p.offers()
	batches := steps(p.a)
	if gate.lent != len(batches) {
		t.Fatalf("%d batches are on their way in %d buffers", len(batches), gate.lent)
	}
	p.take(batches)
	if gate.lent != 0 {
		t.Errorf("%d buffers have not returned", gate.lent)
	}
}

func TestGateKnowsOfALargeMessageBeforeItIsRead(t *testing.T) {
	const size = 1 << 20
	p := largePair(t, 2, size)
	gate := p.gated(Proceed)
	p.offers()
	batches := steps(p.a)
	transfers := slices.Collect(p.a.rep.Transfers())
	if len(batches) != 1 || gate.sizes[0] != size || transfers[0].Large < size {
		t.Fatalf("%d batches; the gate was told %v; transfers %+v", len(batches), gate.sizes, transfers)
	}
	p.take(batches)
	if transfers = slices.Collect(p.a.rep.Transfers()); transfers[0].Large != 0 {
		t.Errorf("the answered message still counts: %+v", transfers)
	}
	p.finish()
}

func TestSilentMirrorHoldsUpNoOther(t *testing.T) {
	p := alone(t, 200)
	policy := SyncPolicy{Automatic: true, Batch: 2}
	p.join(policy, nil)
	silent := member3("c", 1, 10)
	record := p.record(policy)
	record.View = gm.View{Version: 10, Members: []gm.Member{mA, p.self, silent}}
	record.Synchronised = []bool{true, false, false}
	p.a.must(p.a.rep.Assign(record))
	p.b.must(p.b.rep.Assign(record))
	p.finish()
	if p.a.rep.runs[silent] == nil {
		t.Error("the silent mirror has no run")
	}
}

// fullMirror returns a pair whose mirror has refused its first batch.
func fullMirror(t *testing.T, configure ...func(*Config)) *pair {
	t.Helper()
	p := alone(t, 6)
	p.join(SyncPolicy{Automatic: true, Blocking: true}, nil, configure...)
	p.b.store.SetFull(true)
	p.offers()
	p.take(steps(p.a))
	return p
}

func TestMirrorWithoutRoomWaitsWithoutAPlace(t *testing.T) {
	p := fullMirror(t)
	for range 3 {
		left := slices.Collect(p.a.rep.Transfers())
		if len(left) > 0 || p.a.rep.Blocked() || p.a.rep.SyncState().NoRoom != "b" {
			t.Fatalf("transfers %+v, blocked %t, state %+v", left, p.a.rep.Blocked(), p.a.rep.SyncState())
		}
		p.ticks(noRoomRetryTicks)
		p.offers()
		if sent := steps(p.a); len(sent) > 0 {
			t.Fatal("a mirror that is still full is sent a batch")
		}
	}
	if n := p.a.timesReported(SyncInterrupted); n != 1 {
		t.Errorf("the full disk was reported %d times", n)
	}
	p.b.store.SetFull(false)
	p.ticks(noRoomRetryTicks)
	p.finish()
}

func TestWaitForRoomCanBeCancelled(t *testing.T) {
	p := fullMirror(t)
	if was, err := p.a.rep.CancelSync(); !was || err != nil {
		t.Fatalf("cancel: %t, %v", was, err)
	}
	p.ticks(noRoomRetryTicks)
	if len(p.a.rep.runs) > 0 || p.a.rep.SyncState().NoRoom != "" {
		t.Errorf("the synchronisation goes on: %+v", p.a.rep.SyncState())
	}
	if got := p.a.rep.SyncState().Cancelled; !slices.Equal(got, []string{"b"}) {
		t.Errorf("cancelled are %v", got)
	}
	if _, err := p.a.rep.SyncQueue(); err != nil || p.a.rep.SyncState().Cancelled != nil {
		t.Errorf("after sync_queue: %+v, %v", p.a.rep.SyncState(), err)
	}
}

func TestRetrievalAwaitsItsTurn(t *testing.T) {
	p := alone(t, 3)
	gate := p.gated(AwaitTurn)
	p.a.sync()
	p.a.must(p.a.store.Corrupt(simQueue, 3))
	if _, held, err := p.a.rep.Backing().Get(3); held || err != nil {
		t.Fatalf("held %t, %v", held, err)
	}
	p.join(SyncPolicy{}, earlier(t, 3))
	p.offers()
	p.take(steps(p.a))
	p.take(steps(p.a))
	p.a.holds("before its turn, the master", 1, 2)
	gate.verdict = Proceed
	p.take(steps(p.a))
	p.a.holds("the master", 1, 2, 3)
}

// A mirror that has room for a probe, but not for the batch that it has refused, must not be sent that batch again and again.
func TestMirrorWaitsForRoomForTheRefusedBatch(t *testing.T) {
	p, room := alone(t, 6), 1
	p.join(SyncPolicy{Automatic: true}, nil, limitedTo(Limits{BatchBytes: 1}), func(c *Config) {
		c.MayFill = func(bytes int) bool { return bytes <= room }
	})
	p.offers()
	p.take(steps(p.a))
	p.ticks(noRoomRetryTicks)
	p.offers()
	if sent := steps(p.a); len(sent) > 0 || p.a.rep.SyncState().NoRoom != "b" {
		t.Fatalf("%d batches are sent, state %+v", len(sent), p.a.rep.SyncState())
	}
	room = 1 << 20
	p.ticks(noRoomRetryTicks)
	p.finish()
}

func (g *testGate) Received(Transfer, int) {}
