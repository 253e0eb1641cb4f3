package membership

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"warren/dataplane/link"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

const (
	callLeaving    = "node.leaving"
	leavingTimeout = 500 * time.Millisecond
	majorityPoll   = 50 * time.Millisecond
)

// handleLeaving answers callLeaving, by which a peer announces that it is stopping.
func (m *Members) handleLeaving(_ context.Context, from link.PeerID, _ []byte) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leaving[from.Node] = from.Incarnation
	return nil, nil
}

// Leaving reports whether an incarnation of a node has announced that it is stopping.
func (m *Members) Leaving(node string, incarnation uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.leaving[node] == incarnation
}

// AnnounceStop tells all peers that this incarnation is stopping, so that they hand it no masters and do not count on it. It waits for at
// most half a second.
func (m *Members) AnnounceStop() {
	ctx, cancel := context.WithTimeout(context.Background(), leavingTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, p := range m.cfg.Links.Connected() {
		wg.Go(func() {
			if _, err := m.cfg.Links.Call(ctx, p.ID.Node, callLeaving, nil); err != nil && !errors.Is(err, context.DeadlineExceeded) {
				m.cfg.Log.Debug("could not tell a peer that this node stops", "peer", p.ID.Node, "error", err)
			}
		})
	}
	wg.Wait()
}

// StayingNodes returns the other nodes that are up, linked and not stopping themselves.
func (m *Members) StayingNodes() (nodes []string) {
	up := map[string]uint64{}
	m.metadata.View(func(s *state.State) {
		for _, n := range s.Nodes() {
			if n.Status.Up() {
				up[n.Name] = n.Incarnation
			}
		}
	})
	for _, p := range m.cfg.Links.Connected() {
		incarnation, isUp := up[p.ID.Node]
		if isUp && incarnation == p.ID.Incarnation && !m.Leaving(p.ID.Node, p.ID.Incarnation) {
			nodes = append(nodes, p.ID.Node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// hasMajority says whether enough voters are reached for anything to be decided.
func hasMajority(members []raftstore.Member, reached func(node string) bool) bool {
	voters, reachable := 0, 0
	for _, m := range members {
		if m.Voter {
			voters++
			if reached(m.Name) {
				reachable++
			}
		}
	}
	return reachable > voters/2
}

// WhileMajority calls f with a context that ends when no majority is linked any more, and returns what f returns.
func (m *Members) WhileMajority(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var watch sync.WaitGroup
	defer watch.Wait()
	defer cancel()
	watch.Go(func() {
		defer cancel()
		tick := time.NewTicker(majorityPoll)
		defer tick.Stop()
		reached := func(node string) bool {
			_, linked := m.cfg.Links.Peer(node)
			return linked || node == m.cfg.Self
		}
		for members, err := m.metadata.Members(); err == nil && hasMajority(members, reached); members, err = m.metadata.Members() {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
	})
	return f(ctx)
}
