package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/metadata/raftstore"
)

// This file stops a node that its cluster has removed while the node was away. Such a node would otherwise wait for a leader for ever,
// without telling the operator why.

// disownedTimeout bounds CheckStillMember, because without a leader no member can answer.
const disownedTimeout = 3 * time.Second

// CheckStillMember asks the other members whether they still know this node. It is called when no leader has been found for a long time. It returns
// a *RejectedError if a member of the same cluster answers, on its leader's authority, that this node was forgotten, or that the cluster
// was recovered without it.
func (m *Members) CheckStillMember(ctx context.Context) error {
	own := m.metadata.JoinStatus()
	if own.JoinState == raftstore.Empty || own.JoinState == raftstore.MetadataMissing {
		return nil // an empty node is waiting to be admitted
	}
	ctx, cancel := context.WithTimeout(ctx, disownedTimeout)
	defer cancel()
	all, ctx := errgroup.WithContext(ctx) // Ask concurrently, so that a member that hangs does not use up the time of the others.
	for _, p := range m.Peers() {
		all.Go(func() error {
			a, err := ask(ctx, m.cfg.Links, p.Addr, question{Kind: askKnows, Node: m.cfg.Self})
			if err == nil && a.Excluded { // the cluster was recovered without this node
				return m.recoveredWithoutError(p.Node)
			}
			// Only a member of this node's own cluster can disown it.
			if err != nil || a.Known || own.Cluster != "" && a.Cluster != own.Cluster {
				return nil
			}
			return &RejectedError{fmt.Sprintf("Node %s thinks it's clustered with node %s, but %s disagrees: it was forgotten there, or reset. "+
				"To let it rejoin, move its data directory %s away and start it", m.cfg.Self, p.Node, p.Node, m.cfg.DataDir)}
		})
	}
	return all.Wait()
}

// CheckMember is CheckStillMember for a node that has caught up. Raft's leader goes on replicating to a node that it has just removed, so catching
// up does not prove membership.
func (m *Members) CheckMember(ctx context.Context) error {
	members, err := m.metadata.Members()
	if err != nil {
		return fmt.Errorf("look for this node among the members: %w", err)
	}
	for _, member := range members {
		if member.Name == m.cfg.Self {
			return nil
		}
	}
	return m.CheckStillMember(ctx)
}

// wasRecoveredWithout reports whether this cluster was recovered without another node, which has not been admitted again since. If that
// node came back on its old disk, it might form a majority of the former cluster together with the other nodes that were given up.
func (m *Members) wasRecoveredWithout(name string) bool {
	if !slices.Contains(m.excludedNodes, name) {
		return false
	}
	members, err := m.metadata.Members()
	return err == nil && !slices.ContainsFunc(members, func(m raftstore.Member) bool { return m.Name == name })
}

// recoveredWithoutError returns the error that stops this node because the cluster of other was recovered without it.
func (m *Members) recoveredWithoutError(other string) error {
	return &RejectedError{fmt.Sprintf("the cluster of %s was recovered without %s (warren recover), which was declared lost: its data "+
		"can no longer be used. Save messages that only this node has with %s. Then move its data directory %s away and start it empty "+
		"to let it join", other, m.cfg.Self, RescueCommand, m.cfg.DataDir)}
}
