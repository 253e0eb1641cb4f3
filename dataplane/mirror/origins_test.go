package mirror

import (
	"reflect"
	"testing"

	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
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
	origins := uint64(defaultLimits.RefusedRanges) + uint64(defaultLimits.LossOrigins) + 100
	g := newRig(t, mA, nil)
	for ref := uint64(1); ref <= origins; ref++ {
		g.must(g.rep.open(ref, 1, backingqueue.OriginID{Node: "a", Channel: ref}))
		g.rep.meta.refuse(ref, 1, &defaultLimits)
	}
	g.must(g.rep.saveMeta())
	again, err := New(g.rep.cfg)
	g.must(err)
	for ref := uint64(1); ref <= origins; ref++ {
		if taken, _ := again.known(again.origin.byRef[ref], 1); taken != queue.PublishRefused && taken != queue.PublishLost {
			t.Fatalf("the repeat of origin %d is taken as %v", ref, taken)
		}
	}
}

func TestOriginsOfLettersShareMessagesAndKeepTheirOrder(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(0)
	g.succeed(0)
	g.flush()
	g.sent = nil
	b := g.rep.Backing()
	first, second := backingqueue.OriginID{Incarnation: 9, Channel: 1}, backingqueue.OriginID{Incarnation: 9, Channel: 2}
	g.must(b.AttachOrigin(first, 1))
	g.must(b.AttachOrigin(second, 1))
	_, _, err := b.Publish(second, backingqueue.Entry{Number: 1, Message: msgOf("letter")})
	g.must(err)
	g.must(b.CloseOrigin(first))
	g.must(b.AttachOrigin(chX, 5))
	g.must(b.CloseOrigin(second))
	g.flush()
	var got [][]opCode
	for _, m := range g.sent {
		var codes []opCode
		for _, o := range m.ops {
			codes = append(codes, o.code)
		}
		got = append(got, codes)
	}
	want := [][]opCode{{opOriginOpened, opOriginOpened}, {opPublish}, {opOriginClosed}, {opOriginOpened}, {opOriginClosed}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the ring has carried %v, want %v", got, want)
	}
}
