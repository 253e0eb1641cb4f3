package mirror

import (
	"errors"
	"testing"

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/queue"
)

// A message that is published after a mirror has joined reaches that mirror through the ring.
func TestProgressCountsOnlyMessagesFromBeforeTheMirrorJoined(t *testing.T) {
	p := newPair(t, 3, SyncPolicy{Automatic: true}, nil)
	p.a.publish(4, queue.PublishStored)
	p.offers()
	steps(p.a)
	if progress, ok := p.a.rep.Syncing(); !ok || progress.Done != 3 || progress.Sent != 3 {
		t.Errorf("synchronising: %t, progress %+v, want 3 messages done and sent", ok, progress)
	}
}

func TestBatchOfAnUnknownVersionIsRefused(t *testing.T) {
	p := newPair(t, 3, SyncPolicy{Automatic: true}, nil)
	p.offers()
	batch := steps(p.a)[0].payload
	reader := fastmsgpack.NewReader(batch)
	header := fastmsgpack.AppendUint(fastmsgpack.AppendArray(nil, reader.Array()), syncVersion+1)
	copy(batch, header)
	if err := p.b.rep.SyncMessage(mA.Node, mA.Incarnation, batch); !errors.Is(err, ErrDefect) {
		t.Errorf("the error is %v", err)
	}
	p.b.holds("the mirror")
}

func TestLostMessageDoesNotRestartACancelledSynchronisation(t *testing.T) {
	policy := SyncPolicy{Automatic: true}
	p := alone(t, 4)
	p.a.meetDamage(2)
	p.join(policy, nil)
	p.offers()
	if cancelled, err := p.a.rep.CancelSync(); !cancelled || err != nil {
		t.Fatalf("cancelled: %t, %v", cancelled, err)
	}
	p.a.must(p.a.rep.Assign(p.record(policy)))
	p.ring()
	p.offers()
	p.take(steps(p.a))
	p.b.holds("the mirror")
}

func TestSynchronisationEndsWhenConsumersHaveEmptiedTheQueue(t *testing.T) {
	p := newPair(t, 2, SyncPolicy{Automatic: true}, nil)
	p.offers()
	if _, ok := p.a.rep.Syncing(); !ok {
		t.Fatal("no synchronisation has begun")
	}
	p.remove(1, 2)
	p.a.flush()
	if progress, ok := p.a.rep.Syncing(); ok {
		t.Errorf("the synchronisation goes on: %+v", progress)
	}
}
