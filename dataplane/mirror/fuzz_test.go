package mirror

import (
	"errors"
	"reflect"
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"warren/dataplane/gm"
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

// FuzzOperations gives a mirror a ring message of its master. The mirror takes the message or reports an error, and never panics.
func FuzzOperations(f *testing.F) {
	for _, payload := range sampleOps() {
		f.Add(payload)
	}
	f.Add(pubOp(3, 3, "m3"))
	f.Add(encodeRemove([]backingqueue.Range{{First: 1, Last: 2}}, 1, 2))
	f.Fuzz(func(t *testing.T, payload []byte) {
		malformed := decodeOps(payload, &op{}, func(*op) error { return nil })
		if malformed != nil && !errors.Is(malformed, ErrDefect) {
			t.Fatalf("a malformed message is not reported as a defect: %v", malformed)
		}
		g := newRig(t, mB, nil)
		g.mirror(2)
		err := g.rep.Output(gm.Output{Kind: gm.Deliver, Sender: mA, Number: g.from[mA] + 1, Payload: payload})
		if malformed != nil && err == nil {
			t.Fatalf("the mirror has accepted a malformed message: %v", malformed)
		}
	})
}

// FuzzSynchronisation decodes the messages of a synchronisation, and reads an offer's bitmap as the master does.
func FuzzSynchronisation(f *testing.F) {
	ranges := []backingqueue.Range{{First: 3, Last: 70_000}}
	entry := &backingqueue.Entry{Seq: 9, Ref: 2, Number: 4, Message: message.Message{RoutingKey: "k", Body: []byte("b")}}
	f.Add((&syncMessage{kind: syncOffer, epoch: 1, to: 1 << 34, held: roaring64.BitmapOf(1, 2, 3, 4, 70_000, 1<<33)}).encode())
	f.Add(appendEntry((&syncMessage{kind: syncBatch, epoch: 1, number: 1, to: 10, gone: ranges, count: 1}).encode(), entry))
	f.Add((&syncMessage{kind: syncAck, epoch: 1, number: 2, stored: 1}).encode())
	f.Add((&syncMessage{kind: syncWant, epoch: 1, gone: ranges}).encode())
	f.Add(appendEntry((&syncMessage{kind: syncFound, epoch: 1, to: 10, count: 1}).encode(), entry))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		head := func(m *syncMessage) (bool, error) {
			if m.kind != syncOffer {
				return true, nil
			}
			positions := m.held.Iterator()
			for i := 0; i < 1000 && positions.HasNext(); i++ {
				if seq := positions.Next(); !m.held.Contains(seq) {
					t.Fatalf("the offer lists position %d, and does not contain it", seq)
				}
			}
			return true, nil
		}
		if err := decodeSync(encoded, head, func(*backingqueue.Entry) error { return nil }); err != nil && !errors.Is(err, ErrDefect) {
			t.Fatalf("a malformed message is not reported as a defect: %v", err)
		}
	})
}

// FuzzMeta decodes what a copy has stored about itself. Whatever can be read is written in a form that reads and writes the same again.
func FuzzMeta(f *testing.F) {
	m, _ := decodeMeta(nil)
	f.Add(m.encode(&defaultLimits))
	m.begin(3, 1000, &defaultLimits)
	m.refuse(2, 5, &defaultLimits)
	m.losses[2], m.lost = 7, lostMessages{shortfall{4, true}, 3, newPositionSet([]backingqueue.Range{{First: 4, Last: 5}})}
	f.Add(m.encode(&defaultLimits))
	f.Fuzz(func(t *testing.T, stored []byte) {
		first, err := decodeMeta(stored)
		if err != nil {
			return
		}
		written := first.encode(&defaultLimits)
		second, err := decodeMeta(written)
		if err != nil {
			t.Fatalf("what was written cannot be read: %v", err)
		}
		if again := second.encode(&defaultLimits); !reflect.DeepEqual(again, written) {
			t.Fatalf("%x was written, and %x after reading that", written, again)
		}
	})
}
