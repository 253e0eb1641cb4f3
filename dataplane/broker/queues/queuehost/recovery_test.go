package queuehost

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/queues/deadletter"
	"warren/dataplane/link"
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// A queue whose last copy died is down, and continues from the disk of its last master as soon as that is back.
func TestQueueThatWasDownContinues(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.kill(b)
		number := a.publish(q, "1")
		w.until("the rest of the queue confirms", func() bool { return a.confirmed(q, number) })
		w.kill(a)
		if r := w.record(q); r.Status != state.QueueDown {
			t.Fatalf("without a copy the queue is %v", r.Status)
		}
		w.restart(1) // it was away when the message came
		if r := w.record(q); r.Status != state.QueueDown {
			t.Fatalf("the copy of b, which missed a message, makes the queue %v", r.Status)
		}
		w.restart(0)
		a = w.all()[0]
		w.synced(q, 2)
		if node, epoch := w.master(q); node != brokertest.Self || epoch != 2 {
			t.Errorf("%s is master in epoch %d", node, epoch)
		}
		got := a.call(q, func(core *origin.Attachment) (uint64, error) { return core.Get(channel, true) })
		w.until("the queue delivers", func() bool { return got() != nil })
		if g := got().Get; g == nil || string(g.Message.Body) != "1" {
			t.Errorf("the queue holds %+v", g)
		}
	})
}

// A copy is woken for what only time brings about.
func TestMessagesExpire(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", `{"message-ttl":50}`)
		q, other := w.declare(a, "q"), w.declare(a, "other")
		for range 3 {
			a.publish(q, "1")
		}
		number := a.publish(other, "1")
		w.until("the messages have expired", func() bool { return a.confirmed(other, number) && a.messages(q) == 0 })
		if n := a.messages(other); n != 1 {
			t.Errorf("a queue without a time limit holds %d messages", n)
		}
	})
}

// Messages expire on time though nothing else happens to their queues: the earliest of many first.
func TestMessagesExpireOnTime(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		target := w.declare(a, "t")
		a.consume(target, origin.Consume{Tag: "t"})
		for _, seconds := range []int{7, 3, 5} {
			name := fmt.Sprint("s", seconds)
			w.SetPolicy("^"+name+"$", fmt.Sprintf(`{"message-ttl":%d,"dead-letter-exchange":"x","dead-letter-routing-key":"t"}`, 1000*seconds))
			a.publish(w.declare(a, name), name)
		}
		a.deliveries(target)
		time.Sleep(100 * time.Millisecond) // behind the full second
		for second := range 10 {
			want := 0
			if second == 3 || second == 5 || second == 7 {
				want = 1
			}
			if got := a.deliveries(target); len(got) != want {
				t.Errorf("after %d s: %d messages expired, want %d", second, len(got), want)
			}
			time.Sleep(time.Second)
		}
	})
}

// What other nodes ask may be anything.
func TestMalformedQuestions(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		encode := func(v any) []byte {
			b, err := msgpack.Marshal(v)
			w.must(err)
			return b
		}
		nobody := uint64(999)
		for _, tc := range []struct {
			method string
			body   []byte
			want   string
		}{
			{callHolds, []byte{0x80}, "without queue ID"},
			{callWatermarks, binary.AppendUvarint(nil, nobody), "no copy of the queue"},
			{callMove, []byte{0xc1}, "read a request to move a master"},
			{callMove, encode(moveRequest{nobody, "b"}), "no copy of the queue"},
			{callSync, []byte{0xc1}, "read a request about a synchronisation"},
			{callSync, encode(syncRequest{nobody, SyncStatus}), "no copy of the queue"},
			{callLetters, []byte{0xc1}, "read a dead-letter request"},
			{callLetters, encode(lettersRequest{uint64(q), make([]protocol.Position, deadletter.MaxPositions+1)}), "the limit of 4096"},
			{callQueues, encode(make([]uint64, MaxFiguresPerCall+1)), "the limit of 1000"},
		} {
			if _, err := a.links.Call(t.Context(), brokertest.Self, tc.method, tc.body); err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%s with %d bytes: %v, want %q", tc.method, len(tc.body), err, tc.want)
			}
		}
		s := Server{Links: a.links, Log: a.host.cfg.Log, Host: func() *Host { return nil }}
		s.syncFrame(link.PeerID{Node: "b"}, nil)
		s.syncFrame(link.PeerID{Node: "b"}, binary.AppendUvarint(nil, uint64(q)))
		if _, err := s.copy(uint64(q)); err == nil {
			t.Error("a node between two incarnations has a copy")
		}
		number := a.publish(q, "1")
		w.until("the queue works", func() bool { return a.confirmed(q, number) })
	})
}
