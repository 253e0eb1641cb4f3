//go:build ci

package quarantine

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/link"
	"warren/dataplane/message"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// costOfGivingBack gives back a set that has every stride-th position, to a queue that is full after every 1,000 messages.
func costOfGivingBack(t *testing.T, messages, stride int) (cost map[string]int64) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRigOf(t, 1<<20)
		id, label := r.declare("orders"), ofOrders
		label.GiveBack = &store.GiveBackInfo{Since: 9, Messages: messages, Epochs: []store.EpochStart{{Epoch: 1, First: 1}}}
		q, _, err := r.store.Open(backingqueue.ID(id), backingqueue.Options{Durable: true})
		must.Succeed(t, err)
		for i := range messages {
			_, err := q.Append(backingqueue.Entry{Seq: uint64(i*stride + 1), Message: message.Message{Persistent: true, Body: []byte("job")}})
			must.Succeed(t, err)
		}
		must.Succeed(t, q.Close())
		_, err = r.store.SetAsideAs(backingqueue.ID(id), label)
		must.Succeed(t, err)

		var read, written, entries, entryBytes atomic.Int64
		r.cfg.Room = func(context.Context, *state.Queue) (*selection.Room, error) {
			return &selection.Room{Messages: 1000 - int64(r.queues.Len(id)), Bytes: 1 << 30}, nil
		}
		r.disk.Fault(func(op memfs.Op) error {
			if counter := map[memfs.OpKind]*atomic.Int64{memfs.OpRead: &read, memfs.OpWrite: &written}[op.Kind]; counter != nil &&
				strings.Contains(op.Path, "/aside/") {
				counter.Add(int64(op.Size))
			}
			return nil
		})
		r.meta.Fail(func(cmd state.Command) error {
			encoded, err := link.Marshal(cmd)
			entries.Add(1)
			entryBytes.Add(int64(len(encoded)))
			return err
		})
		r.run()
		var consumer *queueproxy.Channel // it makes room by purging
		out := queueproxy.NewPublisher(func(answers queueproxy.Receiver) *queueproxy.Channel {
			consumer = r.up.Proxies.NewInternalChannel(answers)
			return consumer
		})
		defer out.Close(t.Context())
		for range messages / 1000 {
			_, err := consumer.Purge(t.Context(), r.up.Proxies.Proxy(backingqueue.ID(id)))
			must.Succeed(t, err)
			time.Sleep(longestPause + time.Second)
		}
		r.wantLeft(id, 0, 0)
		cost = map[string]int64{
			"bytes read": read.Load(), "bytes written": written.Load(), "Raft entries": entries.Load(), "bytes in Raft entries": entryBytes.Load(),
		}
	})
	return cost
}

func TestGivingBackCostsInProportionToTheSet(t *testing.T) {
	for name, stride := range map[string]int{"without gaps": 1, "with gaps": 2} {
		small, large := costOfGivingBack(t, 10_000, stride), costOfGivingBack(t, 100_000, stride)
		t.Logf("%s: %v for 10,000 messages, and %v for 100,000", name, small, large)
		for what, cost := range large {
			if cost == 0 || cost > 13*small[what] {
				t.Errorf("%s: ten times the messages cost %d %s instead of %d", name, cost, what, small[what])
			}
		}
	}
}
