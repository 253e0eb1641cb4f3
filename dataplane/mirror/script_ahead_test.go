package mirror

import (
	"testing"

	"warren/dataplane/gm"
	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// largePair is a pair whose master holds n messages of size bytes.
func largePair(t *testing.T, n uint64, size int) *pair {
	t.Helper()
	p := &pair{t: t, a: newRig(t, mA, nil), self: member3("b", 2, 9)}
	p.a.assign(1, 1, mA, 1, mA)
	p.a.attach(1)
	for i := uint64(1); i <= n; i++ {
		e := backingqueue.Entry{Number: i, Message: message.Message{Body: make([]byte, size), Persistent: true}}
		if taken, _, err := p.a.rep.Backing().Publish(chX, e); err != nil || taken != queue.PublishStored {
			t.Fatalf("publish: %v, %v", taken, err)
		}
	}
	p.heard = len(p.a.sent)
	p.b = newRig(t, p.self, nil)
	policy := SyncPolicy{Automatic: true}
	p.a.must(p.a.rep.Assign(p.record(policy)))
	p.b.must(p.b.rep.Assign(p.record(policy)))
	p.b.must(p.b.rep.Output(gm.Output{Kind: gm.Joined, Baselines: []gm.Baseline{{Sender: mA}, {Sender: p.self}}}))
	p.ring()
	p.b.sync()
	return p
}

func sizeOf(batches []sentSync) (n int) {
	for _, b := range batches {
		n += len(b.payload)
	}
	return n
}

// What a mirror has not answered, and what it has and its disk has not, are limited: the one is what other queues wait for on
// the link, the other what they wait for at the disk. The mirror asks its disk for a sync before the master waits for it.
func TestSyncAheadIsLimited(t *testing.T) {
	const size = 100 << 10
	p := largePair(t, 80, size)
	p.offers()
	first := steps(p.a)
	if n := sizeOf(first); n < defaultLimits.AheadBytes || n > defaultLimits.AheadBytes+defaultLimits.BatchBytes+2*size {
		t.Fatalf("%d bytes are sent before an answer", n)
	}
	sent := 0
	for batches := first; len(batches) > 0; batches = steps(p.a) {
		sent += sizeOf(batches)
		p.take(batches)
	}
	if sent < defaultLimits.UnstoredBytes || sent > defaultLimits.UnstoredBytes+defaultLimits.AheadBytes+defaultLimits.BatchBytes+2*size {
		t.Fatalf("%d bytes are sent to a mirror whose disk stands still", sent)
	}
	for range 20 {
		if !p.b.store.FlushSynced() {
			break
		}
	}
	p.b.rep.DurableAdvanced()
	p.take(nil) // what b has to say
	if len(steps(p.a)) == 0 {
		t.Fatal("the mirror's disk has what it was asked to sync, and nothing more is sent")
	}
}

// A mirror of the version before does not say what its disk has: its answer counts for both.
func TestAckOfTheVersionBefore(t *testing.T) {
	m := syncMessage{kind: syncAck, epoch: 3, id: 4, number: 5, stored: 2}
	b := m.encode()
	old := append([]byte{b[0] - 1}, b[1:len(b)-1]...)
	for _, c := range []struct {
		b      []byte
		stored uint64
	}{{b, 2}, {old, 5}} {
		err := decodeSync(c.b, func(got *syncMessage) (bool, error) {
			if got.number != 5 || got.stored != c.stored {
				t.Errorf("number %d, stored %d, want 5 and %d", got.number, got.stored, c.stored)
			}
			return false, nil
		}, nil)
		if err != nil {
			t.Error(err)
		}
	}
}

// However little a mirror was sent, it comes to say that its disk has it, or the master would take it for silent.
func TestLittleIsStoredToo(t *testing.T) {
	p := largePair(t, 80, 100<<10)
	p.offers()
	_, err := p.a.rep.SyncStep() // and no further: other transfers come first
	p.a.must(err)
	batches := p.a.synced
	p.a.synced = nil
	if n := sizeOf(batches); n == 0 || n >= defaultLimits.StoreBytes {
		t.Fatalf("%d bytes are sent", n)
	}
	p.take(batches)
	p.b.store.FlushSynced()
	p.b.rep.DurableAdvanced()
	p.take(nil) // what b has to say
	if run := p.a.rep.runs[p.self]; run.ahead != 0 || run.unstored != 0 {
		t.Errorf("%d bytes are not taken, %d not stored", run.ahead, run.unstored)
	}
}
