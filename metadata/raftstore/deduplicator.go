package raftstore

import (
	"context"
	"fmt"
	"sync"

	"warren/metadata/state"
)

// proposalDeduplicator merges this node's concurrent proposals of which only the first can have an effect (state.DedupKey), so that the log gets only one. For example,
// a queue and the connection that owns it may both propose its deletion.
type proposalDeduplicator struct {
	mu       sync.Mutex
	underWay map[state.DedupKey]*firstTwin
}

// firstTwin is the proposal that its later twins wait for.
type firstTwin struct {
	done     chan struct{}
	executed uint64 // its Raft index; 0 if it was refused or its outcome is unknown
}

// once calls propose, unless a twin of cmd is under way. In that case it waits for the twin, and calls propose only if the twin has failed.
func (t *proposalDeduplicator) once(ctx context.Context, cmd state.Command, propose func() (state.Result, error)) (state.Result, error) {
	twin, ok := state.DedupKeyOf(cmd)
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
	return state.DuplicateResult(cmd, first.executed), nil
}

// join returns the proposal that is under way for twin. If there is none, it registers one and own is true: the caller must propose, and then call
// leave.
func (t *proposalDeduplicator) join(twin state.DedupKey) (first *firstTwin, own bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	first = t.underWay[twin]
	if first != nil {
		return first, false
	}
	if t.underWay == nil {
		t.underWay = map[state.DedupKey]*firstTwin{}
	}
	first = &firstTwin{done: make(chan struct{})}
	t.underWay[twin] = first
	return first, true
}

// leave ends a proposal that join has registered, and wakes the twins that wait for it.
func (t *proposalDeduplicator) leave(twin state.DedupKey, first *firstTwin) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.underWay, twin)
	close(first.done)
}
