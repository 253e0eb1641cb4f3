package queuehost

import (
	"context"
	"fmt"
	"sync"

	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// clearances finds out when a promoted master may begin to act. A grant is a lease that a node has given to another node, and the old
// master may act for as long as it holds such leases. So every member of the queue's view must first confirm that its grants to dead nodes
// have expired.
//
// One entry of the Raft log can promote the masters of thousands of queues, with few different views. Masters with the same question share
// one goroutine.
type clearances struct {
	host *Host

	mu    sync.Mutex
	asked map[string]*leaseExpiryQuery
}

// leaseExpiryQuery is the question for one view and its members, with the masters that wait for the answer.
type leaseExpiryQuery struct {
	key     string
	view    uint64
	cancel  context.CancelFunc
	waiting map[*queueCopy]struct{} // guarded by clearances.mu
}

// await makes c wait until all members of its view have answered, after which leases.onGrantsCleared is called in c's actor. The parameter
// before is c's earlier question or nil, and c stops waiting for that one. A question for which nobody waits is cancelled.
func (cs *clearances) await(c *queueCopy, before *leaseExpiryQuery) *leaseExpiryQuery {
	var members []protocol.NodeID
	for _, m := range c.q.Members {
		if m.State == state.MemberUp {
			members = append(members, protocol.NodeID{Name: m.Node, Incarnation: m.Incarnation})
		}
	}
	key := fmt.Sprint(c.q.ViewVersion, members)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if before != nil && cs.asked[before.key] == before {
		delete(before.waiting, c)
		if len(before.waiting) == 0 {
			delete(cs.asked, before.key)
			before.cancel()
		}
	}
	a := cs.asked[key]
	if a == nil {
		ctx, cancel := context.WithCancel(cs.host.ctx)
		a = &leaseExpiryQuery{key: key, view: c.q.ViewVersion, cancel: cancel, waiting: map[*queueCopy]struct{}{}}
		cs.asked[key] = a
		cs.host.tasks.Go(func() { cs.ask(ctx, a, members) })
	}
	a.waiting[c] = struct{}{}
	return a
}

// ask waits for the answer of each member, and then tells all masters that wait for the clearance.
func (cs *clearances) ask(ctx context.Context, a *leaseExpiryQuery, members []protocol.NodeID) {
	defer a.cancel()
	for _, m := range members {
		if !cs.host.grants.wait(ctx, m, a.view) {
			return
		}
	}
	cs.mu.Lock()
	if ctx.Err() != nil {
		cs.mu.Unlock()
		return
	}
	delete(cs.asked, a.key) // from now on nobody else touches a.waiting
	cs.mu.Unlock()
	for c := range a.waiting {
		c.do(func() error { return c.leases.onGrantsCleared(a) })
	}
}
