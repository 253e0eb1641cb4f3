package queueadmin

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"warren/dataplane/base/memory"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/link"
	"warren/metadata/state"
)

// stepping is a master with the positions 1 to 10, which looks at three of them for each question.
type stepping struct {
	*cluster
	answers int // before it fails
}

func (s *stepping) Peek(_ context.Context, _ string, r queuehost.PeekRequest) (queuehost.PeekAnswer, error) {
	a := queuehost.PeekAnswer{Next: max(r.From, 1), Skip: r.Skip}
	s.answers--
	if s.answers < 0 {
		return a, link.ErrNotConnected
	}
	for end := a.Next + 3; a.Next < end && len(a.Messages) < r.Count; a.Next++ {
		switch {
		case a.Next > 10:
			a.Next = 0
			return a, nil
		case a.Skip > 0:
			a.Skip--
		default:
			a.Messages = append(a.Messages, queuehost.PeekedMessage{Position: a.Next})
		}
	}
	return a, nil
}

// Every page of a queue is put together from the master's steps. Half a page is never shown as the queue's end.
func TestPeekInSteps(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		q := c.Declare("q", "b")
		for skip := range 12 {
			for count := range 12 {
				m.copies = &stepping{c, 4}
				page, err := m.Peek(t.Context(), q, skip, count, 0)
				if err != nil || len(page) != max(0, min(count, 10-skip)) {
					t.Fatalf("%d after %d: %v, %v", count, skip, page, err)
				}
				for i, p := range page {
					if p.Position != uint64(skip+i+1) {
						t.Fatalf("%d after %d: %v", count, skip, page)
					}
				}
			}
		}
		m.copies = &stepping{c, 1}
		if page, err := m.Peek(t.Context(), q, 0, 5, 0); page != nil || !errors.Is(err, link.ErrNotConnected) {
			t.Errorf("the master went away: %v, %v", page, err)
		}
		c.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: "b", Incarnation: 1, Reason: state.ReasonFailure}}})
		if _, err := m.Peek(t.Context(), c.Queue(q.ID), 0, 5, 0); !errors.Is(err, ErrQueueDown) {
			t.Errorf("a queue that is down: %v", err)
		}
	})
}

// heavy is a master with one message of 30 MiB.
type heavy struct {
	*cluster
	body []byte
}

func (h heavy) Peek(context.Context, string, queuehost.PeekRequest) (queuehost.PeekAnswer, error) {
	return queuehost.PeekAnswer{Messages: []queuehost.PeekedMessage{{Body: h.body}}}, nil
}

func TestSimultaneousReplaysShareTheirMemory(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		m, c := newMasters(t)
		q := c.Declare("q", "b")
		m.copies = heavy{c, make([]byte, 30<<20)}
		m.histories = memory.NewPool(90 << 20)
		const binds = 20
		replaying := make(chan context.CancelFunc, binds)
		for range binds {
			ctx, end := context.WithCancel(t.Context())
			go func() {
				if all, err := m.ReadHistory(ctx, q, 1); err != nil || len(all) != 1 {
					t.Errorf("%d messages, %v", len(all), err)
				}
				replaying <- end
			}()
		}
		for left := binds; left > 0; left-- {
			synctest.Wait()
			if len(replaying) != min(left, 3) {
				t.Fatalf("%d of %d replays hold 30 MiB each", len(replaying), left)
			}
			(<-replaying)()
		}
	})
}
