package raftstore

import (
	"context"
	"fmt"
	"sync"

	"warren/metadata/state"
)

// twins are this node's proposals that two parties may make at once, such as a queue and the connection that owns it.
type twins struct {
	mu       sync.Mutex
	underWay map[state.Twin]*firstTwin
}

type firstTwin struct {
	done     chan struct{}
	executed uint64 // its index; 0 if it was refused or its fate is unknown
}

// once calls propose, unless a twin of cmd is under way and succeeds.
func (t *twins) once(ctx context.Context, cmd state.Command, propose func() (state.Result, error)) (state.Result, error) {
	twin, ok := state.TwinOf(cmd)
	if !ok {
		return propose()
	}
	first, own := t.join(twin)
	if own {
		defer t.leave(twin, first)
		r, err := propose()
		if err == nil && r.Err == nil {
			first.executed = r.Index
		}
		return r, err
	}
	select {
	case <-first.done:
	case <-ctx.Done():
		return state.Result{}, fmt.Errorf("propose %T: %w", cmd, ctx.Err())
	}
	if first.executed == 0 {
		return propose()
	}
	return state.AfterTwin(cmd, first.executed), nil
}

func (t *twins) join(twin state.Twin) (first *firstTwin, own bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	first = t.underWay[twin]
	if first != nil {
		return first, false
	}
	if t.underWay == nil {
		t.underWay = map[state.Twin]*firstTwin{}
	}
	first = &firstTwin{done: make(chan struct{})}
	t.underWay[twin] = first
	return first, true
}

func (t *twins) leave(twin state.Twin, first *firstTwin) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.underWay, twin)
	close(first.done)
}
