package queuehost

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/queue/protocol"
	"warren/metadata/base/retry"
)

// leasePause is the polling interval of a master that lacks a lease, or is waiting for a grant to expire.
const leasePause = 20 * time.Millisecond

// grants asks nodes whether all grants have expired that they gave to unfenced nodes. An unfenced node was declared down but is
// not known to be dead, so it may still act as master until then. The death of a node concerns all its queues in one entry of the Raft log,
// so one answer serves them all.
type grants struct {
	cfg *Config

	mu     sync.Mutex
	nodes  map[protocol.NodeID]*nodeGrants
	newest uint64 // the highest log index that anybody has waited for
}

// nodeGrants is what is known of one node's grants. question lets only one caller at a time ask that node.
type nodeGrants struct {
	question retry.Coalescer
	clear    atomic.Uint64 // the node has no such grant left as of this log index
}

func newGrants(cfg *Config) *grants {
	return &grants{cfg: cfg, nodes: map[protocol.NodeID]*nodeGrants{}}
}

// wanted returns the newest index of the log that anybody waits for. An answer as of that index serves all who wait.
func (g *grants) wanted() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.newest
}

// want notes that somebody waits for a node's answer as of index, and returns that node's state.
func (g *grants) want(id protocol.NodeID, index uint64) *nodeGrants {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.newest = max(g.newest, index)
	n := g.nodes[id]
	if n == nil {
		n = &nodeGrants{}
		g.nodes[id] = n
	}
	return n
}

// wait returns true once the node has said that no grant is left as of index, or false if ctx ends first.
func (g *grants) wait(ctx context.Context, id protocol.NodeID, index uint64) bool {
	n := g.want(id, index)
	return n.question.Ask(ctx, func() bool { return n.clear.Load() >= index }, func() error {
		for {
			if wanted := g.wanted(); g.ask(ctx, id, wanted) == nil {
				n.clear.Store(wanted)
				return nil
			}
			if !retry.Sleep(ctx, leasePause) {
				return ctx.Err()
			}
		}
	}) == nil
}

// ask returns nil once the node has said that it has no grant left as of index. A call to another node is limited to two leases.
func (g *grants) ask(ctx context.Context, id protocol.NodeID, index uint64) error {
	if id == g.cfg.Self {
		return waitGrantsClear(ctx, g.cfg.Leases, index)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*g.cfg.Lease)
	defer cancel()
	_, err := g.cfg.Peers.Call(ctx, id.Name, callGrants, binary.AppendUvarint(nil, index))
	return err
}

// waitGrantsClear returns once this node has no unexpired grant left to any incarnation that was declared down unfenced up to an index
// of the log.
func waitGrantsClear(ctx context.Context, l Leases, index uint64) error {
	if err := l.WaitApplied(ctx, index); err != nil {
		return err
	}
	for {
		left := l.OutstandingUnfenced()
		if left <= 0 {
			return nil
		}
		// Poll, because the grant ends early if its holder learns that it was declared down and says so.
		if !retry.Sleep(ctx, min(left, leasePause)) {
			return ctx.Err()
		}
	}
}
