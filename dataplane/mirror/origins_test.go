package mirror

import (
	"testing"

	"warren/dataplane/backingqueue"
	"warren/dataplane/queue"
)

type metaMeter struct {
	backingqueue.Queue
	bytes int
}

func (m *metaMeter) SetMeta(meta []byte) (backingqueue.LSN, error) {
	m.bytes += len(meta)
	return m.Queue.SetMeta(meta)
}

// Each dead letter is an origin, and a loss marks them all.
func TestOriginsAfterALossCostLittleEach(t *testing.T) {
	const origins = 2000
	g := newRig(t, mA, nil)
	open := func(ref uint64) { g.must(g.rep.open(ref, 1, backingqueue.OriginID{Channel: ref})) }
	for ref := uint64(1); ref <= origins; ref++ {
		open(ref)
	}
	g.rep.markLoss()
	meter := &metaMeter{Queue: g.rep.q}
	g.rep.q = meter
	for ref := uint64(1); ref < origins; ref++ {
		open(origins + ref)
		g.must(g.rep.close(g.rep.origin.byRef[origins+ref]))
		g.must(g.rep.close(g.rep.origin.byRef[ref]))
	}
	if meter.bytes > 100*origins {
		t.Errorf("%d bytes were written for each origin", meter.bytes/origins)
	}
	again, err := New(g.rep.cfg)
	g.must(err)
	if m := again.meta; len(m.losses) != 1 || m.losses[origins] != 1 || m.nextRef < 2*origins {
		t.Errorf("after a restart, %d origins have losses, and the next ref is %d", len(m.losses), m.nextRef)
	}
}

func TestNoRefusalIsConfirmedAfterARestart(t *testing.T) {
	const origins = maxRefused + maxLosses + 100
	g := newRig(t, mA, nil)
	for ref := uint64(1); ref <= origins; ref++ {
		g.must(g.rep.open(ref, 1, backingqueue.OriginID{Node: "a", Channel: ref}))
		g.rep.meta.refuse(ref, 1)
	}
	g.must(g.rep.saveMeta())
	again, err := New(g.rep.cfg)
	g.must(err)
	for ref := uint64(1); ref <= origins; ref++ {
		if taken, _ := again.known(again.origin.byRef[ref], 1); taken != queue.TakenRefused && taken != queue.TakenLost {
			t.Fatalf("the repeat of origin %d is taken as %v", ref, taken)
		}
	}
}
