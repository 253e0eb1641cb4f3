package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/metadata/raftstore"
)

// disownedTimeout bounds Disowned: without a leader nobody can answer.
const disownedTimeout = 3 * time.Second

// Disowned asks the other members, when no leader is found for long, whether they still know this node. It was forgotten if one
// says so for a leader of the same cluster: the error is an *UnwelcomeError then.
func (m *Members) Disowned(ctx context.Context) error {
	own := m.metadata.Answer()
	if own.Standing == raftstore.Empty || own.Standing == raftstore.Orphaned {
		return nil // it waits to be let in
	}
	ctx, cancel := context.WithTimeout(ctx, disownedTimeout)
	defer cancel()
	all, ctx := errgroup.WithContext(ctx) // at once, so that one that hangs does not use up the time of the others
	for _, p := range m.Peers() {
		all.Go(func() error {
			a, err := ask(ctx, m.cfg.Links, p.Addr, question{Kind: askKnows, Node: m.cfg.Self})
			if err == nil && a.Shunned {
				return m.shunnedBy(p.Node)
			}
			if err != nil || a.Known || own.Cluster != "" && a.Cluster != own.Cluster {
				return nil
			}
			return &UnwelcomeError{fmt.Sprintf("Node %s thinks it's clustered with node %s, but %s disagrees: it was forgotten there, or reset. "+
				"To let it rejoin, move its data directory %s away and start it", m.cfg.Self, p.Node, p.Node, m.cfg.DataDir)}
		})
	}
	return all.Wait()
}

// CheckMember is Disowned for a node that has caught up. Raft's leader goes on speaking to a node that it has just removed, so catching up
// does not prove that it belongs.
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
	return m.Disowned(ctx)
}

// shuns says whether this node's cluster was recovered without another node, which has not been let in anew since. If that node
// came back on its old disk, with the others that were given up it might make a majority of the cluster that was.
func (m *Members) shuns(name string) bool {
	if !slices.Contains(m.shunned, name) {
		return false
	}
	members, err := m.metadata.Members()
	return err == nil && !slices.ContainsFunc(members, func(m raftstore.Member) bool { return m.Name == name })
}

// shunnedBy ends a node that was given up.
func (m *Members) shunnedBy(other string) error {
	return &UnwelcomeError{fmt.Sprintf("the cluster of %s was recovered without %s (warren recover), which was declared lost: its data "+
		"can no longer be used. Save messages that only this node has with %s. Then move its data directory %s away and start it empty "+
		"to let it join", other, m.cfg.Self, RescueCommand, m.cfg.DataDir)}
}
