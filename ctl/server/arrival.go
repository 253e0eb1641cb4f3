package server

import (
	"context"
	"sync"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// startupWaitAdmin answers what a node that has just started still waits for: first its peers, and then the synchronisation of its copies
// of queues. "rabbitmqctl wait" asks about the peers, and the readiness probe check_ready about the copies.
type startupWaitAdmin struct {
	*adapter

	mu sync.Mutex
	// pending holds the IDs of the queues that existed at the first request. Later queues do not count, or clients that keep declaring
	// queues could keep the node waiting. It is nil before that request, and empty once all copies have been synchronised.
	pending map[uint64]bool
}

func (a *startupWaitAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleList(admin.AwaitedCopies, a.awaitedCopies),
		admin.HandleQuery(admin.AbsentPeers, func(ctx context.Context, _ admin.None) ([]string, error) {
			return a.n.AbsentPeers(ctx), nil
		}),
	}
}

// awaitedCopies lists the pending queues whose copies on this node are still to be synchronised.
func (a *startupWaitAdmin) awaitedCopies(context.Context, admin.None) (awaited []admin.QueueName, _ error) {
	if !a.n.Up() { // the metadata still describe the copies of the previous incarnation
		return nil, admin.Errorf(admin.CodeUnavailable, "node %s is not up", a.cfg.Node)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.pending != nil && len(a.pending) == 0 {
		return nil, nil
	}
	var queues []*state.Queue
	a.n.View(func(s *state.State) { queues = s.Queues() })
	if a.pending == nil {
		a.pending = make(map[uint64]bool, len(queues))
		for _, q := range queues {
			a.pending[q.ID] = true
		}
	}
	for _, q := range queues {
		if a.pending[q.ID] && awaitsAutomaticSync(q, a.cfg.Node) {
			awaited = append(awaited, admin.QueueName{VHost: q.Vhost, Name: q.Name})
		}
	}
	if len(awaited) == 0 {
		a.pending = map[uint64]bool{}
	}
	return awaited, nil
}

// awaitsAutomaticSync says whether a queue's master is going to synchronise the copy on a node without an operator's help.
func awaitsAutomaticSync(q *state.Queue, node string) bool {
	m, isMember := q.Member(node)
	return isMember && !m.Synchronised && q.Status == state.QueueRunning && q.SyncsAutomatically(m)
}
