package queuehost

import (
	"context"
	"sync"

	"warren/dataplane/broker/mastership"
	"warren/dataplane/broker/tasks"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// A master tells its mirrors of what it delivers, but does not wait until they know. One that is cut off from its successor in the ring goes
// on for as long as its leases last. If it dies then, nobody knows of its last deliveries.

// hearing finds out whether nodes have heard others to their end. The death of a node concerns all its queues, so one answer serves them all.
type hearing struct {
	ctx      context.Context
	tasks    *tasks.Group
	heardAll func(ctx context.Context, by string, of state.Place) bool

	mu      sync.Mutex
	answers map[hearingOf]*heard
}

type hearingOf struct {
	by protocol.NodeID
	of state.Place
}

type heard struct {
	done chan struct{}
	all  bool // once done is closed
}

// maxHeard is how many answers are remembered.
const maxHeard = 1000

func (h *hearing) ask(q hearingOf) *heard {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a := h.answers[q]; a != nil {
		return a
	}
	if h.answers == nil || len(h.answers) >= maxHeard {
		h.answers = map[hearingOf]*heard{}
	}
	a := &heard{done: make(chan struct{})}
	h.answers[q] = a
	h.tasks.Go(func() {
		a.all = h.heardAll(h.ctx, q.by.Name, q.of)
		close(a.done)
	})
	return a
}

// unheard is the newest epoch before which a member left that one of the others did not hear to its end; 0: there is none.
func (h *hearing) unheard(ctx context.Context, members []protocol.NodeID, gone mastership.Departures) (epoch uint64) {
	answers := make([][]*heard, len(gone))
	for i, d := range gone {
		for _, m := range members {
			answers[i] = append(answers[i], h.ask(hearingOf{m, d.Of}))
		}
	}
	for i, d := range gone {
		for _, a := range answers[i] {
			select {
			case <-a.done:
				if !a.all {
					epoch = max(epoch, d.Epoch)
				}
			case <-ctx.Done():
				return 0
			}
		}
	}
	return epoch
}
