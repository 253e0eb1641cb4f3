package raftstore

import (
	"bytes"
	"context"
	"sync"
	"testing"

	"warren/metadata/state"
)

// The state remembers a limited number of results for each session. A proposal that takes long, as a policy for many queues does, must
// be executed exactly once however many later proposals of its node overtake it.
func TestOvertakenProposalIsExecutedOnce(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b")
	var held sync.WaitGroup
	var request, answer sync.Once
	resume := make(chan struct{})
	hold := func() {
		held.Done()
		<-resume
	}
	c.tune = func(cfg *Config) {
		forward := cfg.Forward
		cfg.Forward = func(ctx context.Context, to string, req []byte) ([]byte, error) {
			if bytes.Contains(req, []byte("late request")) {
				request.Do(hold)
			}
			rep, err := forward(ctx, to, req)
			if bytes.Contains(req, []byte("lost answer")) {
				answer.Do(func() {
					hold()
					err = errCut
				})
			}
			return rep, err
		}
	}
	store := c.start("a", "b").at(c.follower())
	add := func(cmd *state.AddVhost) {
		if r, err := store.Propose(t.Context(), cmd); err != nil || !r.Created {
			t.Errorf("vhost %q: result %+v, error %v", cmd.Name, r, err)
		}
	}
	var slow, quick sync.WaitGroup
	held.Add(2)
	slow.Go(func() { add(&state.AddVhost{Name: "late request"}) })
	slow.Go(func() { add(&state.AddVhost{Name: "lost answer"}) })
	held.Wait()
	const workers, each = 110, 10
	for worker := range workers {
		quick.Go(func() {
			for i := range each {
				add(vhost(worker*each + i))
			}
		})
	}
	quick.Wait()
	close(resume)
	slow.Wait()
}
