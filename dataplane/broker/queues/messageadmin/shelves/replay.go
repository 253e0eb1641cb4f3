package shelves

import (
	"context"
	"fmt"
	"math"
	"slices"

	"warren/dataplane/door"
	"warren/dataplane/queue/selection"
)

// This file has what a replay needs beyond a search: the whole messages, the marks on those that were replayed, and a claim on the queue.

// SearchForReplay is Search for the positions of the messages that a task replays. Each page fits into memory, and no removal that the
// replay itself causes falls into the time of the search.
func (c *Cluster) SearchForReplay(ctx context.Context, o selection.TaskRequest, guard Guard) (*Search, error) {
	s, err := c.Search(ctx, selection.Search{
		VHost: o.VHost, Queue: o.Queue, Removed: o.Removed, Select: o.Select, Detail: selection.Positions,
	}, guard)
	if err != nil {
		return nil, err
	}
	s.forReplay = true
	awaitClocks(ctx, s.clocksBehind)
	return s, nil
}

// Fetch returns the whole messages at some positions of the page, which are ascending. It leaves out the messages that no node keeps any
// more, and the unreadable ones.
func (p *Page) Fetch(ctx context.Context, seqs []uint64) (hits []selection.Hit, unreadable []uint64, _ error) {
	if _, err := p.search.open(ctx, p.queue); err != nil {
		return nil, nil, err
	}
	r, err := p.read(ctx, seqs, selection.Step{Detail: selection.Contents, Truncate: math.MaxInt32})
	return r.Hits, r.unreadable, err
}

// Replayed returns the positions of those hits of the page that any node has marked as replayed.
func (p *Page) Replayed(ctx context.Context, hits []selection.Hit) (map[uint64]bool, error) {
	if len(hits) == 0 {
		return nil, nil
	}
	answers, err := askAll[selection.VarintList](ctx, p.search.panel, callReplayed, positions{p.filter.Queue, p.epoch, seqsOf(hits)})
	marked := map[uint64]bool{}
	for _, a := range answers {
		for _, seq := range a.body {
			marked[seq] = true
		}
	}
	return marked, err
}

// MarkReplayed durably marks messages of the page on all nodes that answer. It fails if none has done so.
func (p *Page) MarkReplayed(ctx context.Context, seqs []uint64) error {
	if len(seqs) == 0 {
		return nil
	}
	if _, err := askAll[struct{}](ctx, p.search.panel, callMark, positions{p.filter.Queue, p.epoch, seqs}); err != nil {
		return fmt.Errorf("no node has recorded the last %d messages as replayed, so another replay would double them: %w", len(seqs), err)
	}
	return nil
}

// Claim makes a task the only one that replays the messages of the searched queues, until it calls release. The claim is made before the
// other nodes are asked, so of two tasks at least one sees the other, unless their nodes cannot reach each other.
func (s *Search) Claim(ctx context.Context) (release func(), _ error) {
	name := queueName{s.request.VHost, s.request.Queue}
	refusal := func(node string) error {
		return door.Errorf(door.ResourceLocked, "node %s is replaying messages of queue '%s' already; wait for that task, or cancel it",
			node, name.Name)
	}
	s.mu.Lock()
	taken := s.replaying[name]
	s.replaying[name] = true
	s.mu.Unlock()
	if taken {
		return nil, refusal(s.cfg.Self)
	}
	release = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.replaying, name)
	}
	answers, err := askAll[bool](ctx, s.panel, callReplaying, name)
	if i := slices.IndexFunc(answers, func(a answer[bool]) bool { return a.body && a.node != s.cfg.Self }); i >= 0 {
		err = refusal(answers[i].node)
	}
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
}

func (c *Cluster) isReplaying(_ context.Context, q question[queueName]) (bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.replaying[q.Body], nil
}
