package queuehost

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/dataplane/base/memory"
	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/door"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/stream"
	"warren/metadata/state"
)

// A reader without a copy polls at least every pollLast, and a new consumer waits startWait for earlier messages to become safe.
const pollLast, startWait = 100 * time.Millisecond, time.Second

// declareStream makes the stream s with its master on the first node, and waits until all its copies are synchronised.
func (w *world) declareStream(copies int) backingqueue.ID {
	w.t.Helper()
	id := w.declareWith(w.nodes[0], "s", door.Table{"x-queue-type": "stream", "x-initial-cluster-size": int32(copies)})
	w.synced(id, copies)
	return id
}

// readStream attaches a consumer of a stream to a node.
func (n *node) readStream(id backingqueue.ID, start stream.Start) *copyaccess.StreamReader {
	n.w.t.Helper()
	r, err := n.host.Copies().ReadStream(n.w.t.Context(), uint64(id), start, nil)
	n.w.must(err)
	n.w.t.Cleanup(r.Close)
	return r
}

var fromTheBeginning = stream.Start{Kind: stream.AtOffset}

// wantRecords reads a stream for a second, and fails unless the reader gets these messages.
func (w *world) wantRecords(r *copyaccess.StreamReader, want ...string) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
	defer cancel()
	var got []string
	for ctx.Err() == nil {
		records, err := r.Read(ctx, 10)
		if err != nil && ctx.Err() == nil {
			w.t.Fatal(err)
		}
		for _, record := range records {
			got = append(got, string(record.Body))
		}
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("the reader gets %.40q, want %.40q", got, want)
	}
}

// The three nodes have the master, a mirror, and no copy.
func TestStreamIsReadFromItsStartOnEveryNode(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		s := w.declareStream(2)
		w.fill(a, s, 3)
		type consumer struct {
			reader *copyaccess.StreamReader
			want   []string
		}
		var consumers []consumer
		began := time.Now()
		for _, n := range w.nodes {
			consumers = append(consumers,
				consumer{n.readStream(s, fromTheBeginning), []string{"0", "1", "2", "later"}},
				consumer{n.readStream(s, stream.Start{Kind: stream.AtOffset, Value: 1}), []string{"1", "2", "later"}},
				consumer{n.readStream(s, stream.Start{Kind: stream.Last}), []string{"2", "later"}},
				consumer{n.readStream(s, stream.Start{Kind: stream.Next}), []string{"later"}})
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the consumers of a stream at rest have waited for %v", waited)
		}
		w.store(a, s, "later")
		for _, c := range consumers {
			w.wantRecords(c.reader, c.want...)
		}
	})
}

func TestReaderAtTheEndOfAStreamWaitsForTheNextMessage(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		s := w.declareStream(2)
		for _, n := range w.nodes {
			r := n.readStream(s, stream.Start{Kind: stream.Next})
			if records, err := r.Poll(t.Context(), 1); err != nil || len(records) > 0 {
				t.Errorf("%s: a poll at the end gives %v, %v", n.id.Name, records, err)
			}
			done := inBackground(func() {
				if records, err := r.Read(t.Context(), 1); err != nil || len(records) != 1 {
					t.Errorf("%s: the reader gets %v, %v", n.id.Name, records, err)
				}
			})
			time.Sleep(time.Second)
			w.store(w.nodes[0], s, "next")
			time.Sleep(2 * pollLast)
			if !hasEnded(done) {
				t.Errorf("%s: the reader has not got the message", n.id.Name)
			}
			<-done
		}
	})
}

// A message that a failover may take back is shown to nobody. A new consumer waits a moment for it, and then gets it as a new one.
func TestStreamIsReadOnlyAsFarAsItIsSafe(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		s := w.declareStream(2)
		w.store(a, s, "safe")
		heal := b.disk.hang()
		a.publish(s, "unsafe")
		old := a.readStream(s, fromTheBeginning)
		w.wantRecords(old, "safe")
		mark, err := Remote{Caller: a.links}.Watermark(t.Context(), a.id.Name, uint64(s))
		if err != nil || *mark.Stream != (StreamCopy{First: 1, End: 3, Safe: 2}) {
			t.Errorf("the master's copy stands at %+v: %v", mark.Stream, err)
		}
		began := time.Now()
		impatient := a.readStream(s, stream.Start{Kind: stream.Next})
		if waited := time.Since(began); waited < startWait || waited > startWait+2*pollLast {
			t.Errorf("a new consumer has waited for %v", waited)
		}
		time.AfterFunc(startWait/2, func() {
			a.publish(s, "after the consumer came")
			heal()
		})
		patient := a.readStream(s, stream.Start{Kind: stream.Next})
		w.wantRecords(old, "unsafe", "after the consumer came")
		w.wantRecords(impatient, "unsafe", "after the consumer came")
		w.wantRecords(patient, "after the consumer came")
	})
}

func TestReaderOfAStreamOutlivesTheMasterButNotTheStream(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		c := w.nodes[2]
		s := w.declareStream(3)
		w.store(c, s, "before")
		r := c.readStream(s, fromTheBeginning)
		w.wantRecords(r, "before")
		w.kill(w.nodes[0])
		w.store(c, s, "after")
		w.wantRecords(r, "after")
		time.AfterFunc(time.Second, func() { w.Must(&state.DeleteQueue{Vhost: "/", Name: "s"}) })
		if _, err := r.Read(t.Context(), 1); !errors.Is(err, copyaccess.ErrStreamGone) {
			t.Errorf("the reader of a deleted stream: %v", err)
		}
		began := time.Now()
		if _, err := c.host.Copies().ReadStream(t.Context(), uint64(s), stream.Start{}, nil); !errors.Is(err, copyaccess.ErrStreamGone) || time.Since(began) > 0 {
			t.Errorf("a new consumer of a deleted stream, after %v: %v", time.Since(began), err)
		}
	})
}

// The second node has no copy, so the limits also cross the link.
func TestReaderOfAStreamReadsAheadOnlyWithRoomInMemory(t *testing.T) {
	for _, at := range []int{0, 1} {
		pools := memory.Pools{Streams: memory.NewPool(stream.BatchBytes), Small: memory.NewPool(1 << 20), Large: memory.NewPool(1 << 20)}
		inWorld(t, 2, func(t *testing.T, w *world) {
			s := w.declareStream(1)
			w.fill(w.nodes[0], s, 5)
			large := strings.Repeat("x", memory.MaxSmallBody+1)
			w.store(w.nodes[0], s, large)
			read := func(r *copyaccess.StreamReader, want int) {
				t.Helper()
				if records, err := r.Read(t.Context(), 2); err != nil || len(records) != want {
					t.Errorf("node %d: %d messages, want %d: %v", at, len(records), want, err)
				}
			}
			r := w.nodes[at].readStream(s, fromTheBeginning)
			read(r, 5)
			if used := pools.Streams.Used(); used <= 0 || used > 4096 {
				t.Errorf("five small messages count as %d bytes", used)
			}
			r.Delivered()
			for _, full := range []*memory.Pool{pools.Streams, pools.Small} {
				full.Add(full.Limit())
				read(w.nodes[at].readStream(s, fromTheBeginning), 2)
				full.Release(full.Limit())
			}

			pools.Large.Add(pools.Large.Limit())
			done := inBackground(func() { read(r, 1) })
			if hasEnded(done) {
				t.Error("a large message was read without room for it")
			}
			pools.Large.Release(pools.Large.Limit())
			<-done
			if used := pools.Large.Used(); used != int64(len(large)) {
				t.Errorf("the large message counts as %d bytes", used)
			}
			r.Close()
			if pools.Large.Used() != 0 || pools.Streams.Used() != 0 {
				t.Errorf("a closed reader keeps %d and %d bytes", pools.Large.Used(), pools.Streams.Used())
			}
		}, func(c *Config) { c.Pools = pools })
	}
}

// Two of three disks have lost a message, and the third node is down.
func TestReadersWaitAtALostMessageThatMayReturn(t *testing.T) {
	for away, damaged := range map[int][]int{0: {1, 2}, 2: {0, 1}} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			s := w.declareStream(3)
			w.store(w.nodes[1], s, "damaged here")
			w.kill(w.nodes[away])
			w.store(w.nodes[1], s, "whole")
			w.kill(w.nodes[damaged[0]], w.nodes[damaged[1]])
			for _, i := range damaged {
				w.nodes[i].rot()
				w.restart(i)
			}
			w.synced(s, 2)
			master := w.isActingMaster(s)
			ordinary, awaiting := master.readStream(s, fromTheBeginning), master.readStream(s, stream.Start{Kind: stream.AtOffset, AwaitCopies: true})
			w.wantRecords(ordinary)
			time.Sleep(searchWait)
			w.wantRecords(ordinary, "whole")
			w.wantRecords(awaiting)
			w.restart(away)
			w.synced(s, 3)
			w.wantRecords(awaiting, "damaged here", "whole")
		})
	}
}

func TestReadersPassALostMessageThatNoCopyHas(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		s := w.declareStream(1)
		w.withRottenMessage(w.nodes[0], s)
		w.kill(w.nodes[0])
		w.nodes[0].rot()
		a := w.restart(0)
		w.synced(s, 1)
		for _, awaitCopies := range []bool{false, true} {
			w.wantRecords(a.readStream(s, stream.Start{Kind: stream.AtOffset, AwaitCopies: awaitCopies}), "0", "1", "2", "0", "1", "2")
		}
	})
}

func TestReadersWaitAtALostMessageWhileTheOldestCopyIsNotSynchronised(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		s := w.declareStream(3)
		w.store(w.nodes[0], s, "damaged here")
		w.store(w.nodes[0], s, "whole")
		w.kill(w.nodes...)
		for i, n := range w.all() {
			n.rot()
			w.restart(i)
		}
		w.synced(s, 3)
		record := w.record(s)
		if oldest := record.Members[0].Node; record.Master == oldest {
			w.must(Remote{Caller: w.nodes[0].links}.Move(t.Context(), oldest, uint64(s), record.Members[1].Node))
			w.until("the master has moved", func() bool { return w.record(s).Master != oldest })
			w.synced(s, 3)
		}
		w.holdBack(everyCommand)
		own := record.Members[0]
		w.Must(&state.MirrorUnsynchronised{Queue: record.ID, Node: own.Node, Incarnation: own.Incarnation, JoinIndex: own.JoinIndex})
		reader := w.isActingMaster(s).readStream(s, stream.Start{Kind: stream.AtOffset, AwaitCopies: true})
		w.wantRecords(reader)
		w.holdBack(nil)
		w.synced(s, 3)
		w.wantRecords(reader, "whole")
	})
}
