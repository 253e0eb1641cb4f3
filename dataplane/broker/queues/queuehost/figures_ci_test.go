//go:build ci

package queuehost

import "testing"

// A queue to which nothing happens is not asked again for its figures, and they are current as soon as something does.
func TestFiguresOfAnIdleQueue(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		n := w.nodes[0]
		q := w.declare(n, "q")
		w.synced(q, 1)
		messages := func() uint64 { return figures(t.Context(), n.host, []uint64{uint64(q)})[0].Messages }
		for i := range uint64(3) {
			number := n.publish(q, "1")
			w.until("the message is confirmed", func() bool { return n.confirmed(q, number) })
			if got := messages(); got != i+1 {
				t.Errorf("%d messages after publish %d", got, i+1)
			}
			w.until("the figures are remembered", func() bool { return messages() == i+1 && n.host.copy(q).idle.Load() != nil })
		}
		a, err := Remote{Caller: n.links}.Peek(t.Context(), n.id.Name, PeekRequest{Queue: uint64(q), Skip: 1, Count: 1, Truncate: 9})
		if err != nil || len(a.Messages) != 1 || a.Messages[0].Size != 1 || a.Next == 0 {
			t.Errorf("a look into the queue: %+v, %v", a, err)
		}
	})
}
