package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/broker/queues/contents"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// This file handles two kinds of damage on a disk: a damaged store of the metadata, which the other members can replace, and messages that
// a queue has lost, which another copy may still have.

// openStore opens the store of the metadata. If it is damaged and the data directory lists other members, it is set aside, and those
// members send the metadata again.
func openStore(cfg raftstore.Config, data *datadir.Dir, log *slog.Logger) (*raftstore.Store, error) {
	members, merr := data.Members()
	if merr != nil {
		log.Warn("cannot read the list of cluster members", "error", merr)
	}
	others := slices.DeleteFunc(members, func(m datadir.Member) bool { return m.Node == cfg.Self })
	for _, m := range others { // A member that has lost its metadata asks these peers, even if the configuration does not name them.
		if cfg.Cluster != "" && !slices.ContainsFunc(cfg.Peers, func(p raftstore.Peer) bool { return p.Name == m.Node }) {
			cfg.Peers = append(cfg.Peers, raftstore.Peer{Name: m.Node, Addr: m.Address})
		}
	}
	store, err := raftstore.Open(cfg)
	var damage *raftstore.DamageError
	if !errors.As(err, &damage) {
		return store, err
	}
	// Damaged metadata may be set aside in two cases: the directory has never been in a cluster (IsUnused), so nothing is lost, or other
	// members exist that can send the metadata again. In any other case this disk has the only copy, and the start fails.
	if !data.Identity().IsUnused() && (cfg.Cluster == "" || len(others) == 0) {
		return nil, fmt.Errorf("%w. No other node has them: restore the data directory from a backup, or move it away to start empty. "+
			"'warren backup create DIR --from-data DATA_DIRECTORY' saves its messages and definitions for the empty node", err)
	}
	to, err := raftstore.SetAside(cfg.Dir)
	if err != nil {
		return nil, errors.Join(damage, err)
	}
	log.Error("the metadata on this node's disk are damaged; they are set aside, and the other members send them again",
		"error", damage, "path", to)
	return raftstore.Open(cfg)
}

// awaitsCopy implements session.Config.AwaitsCopy. It reports whether a queue has lost messages that another copy may still supply. That is
// possible while a copy is unsynchronised, because such a copy has not been searched for them. In that case a master that does not answer
// counts as having lost messages. Late copies and quarantined messages count too (package contents).
func (inc *incarnation) awaitsCopy(ctx context.Context, q *state.Queue) (awaits bool, err error) {
	node := sessionNode{inc}
	if err := node.CatchUp(ctx); err != nil {
		return false, err
	}
	var nodes []*state.Node
	node.View(func(s *state.State) {
		if now, ok := s.QueueByID(q.ID); ok {
			q = now
		}
		nodes = s.Nodes()
	})
	sources := contents.SourcesOf(q, nodes)
	// A running node gives quarantined messages back to an empty queue at once. If no node is away or at work, they are gone.
	if q.GiveBackNode == nil && !slices.ContainsFunc(nodes, func(n *state.Node) bool { return !n.Status.Up() }) {
		sources = sources.WithKeepers(nil)
	}
	unsearched := slices.ContainsFunc(q.Members, func(m state.Member) bool { return !m.Synchronised })
	_, err = inc.node.Masters.Figures(ctx, []*state.Queue{q}, func(_ *state.Queue, f info.Figures) error {
		// A deletion distrusts even an unsynchronised copy that is in the view. Either the master knows of lost messages (LostPositions),
		// and some copy is unsynchronised or being synchronised. Or the master has not answered, and some copy is unsynchronised.
		awaits = f.LostPositions != "" && (unsearched || f.Syncing) || !f.Known && unsearched
		awaits = awaits || contents.Of(sources, contents.AccountOf(f)).MayGrow()
		return nil
	})
	return awaits, err
}
