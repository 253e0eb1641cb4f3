package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/host/datadir"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// openStore opens the metadata. Damaged ones are set aside if the data directory knows other members, which send them again.
func openStore(cfg raftstore.Config, data *datadir.Dir, log *slog.Logger) (*raftstore.Store, error) {
	members, merr := data.Members()
	if merr != nil {
		log.Warn("cannot read the list of cluster members", "error", merr)
	}
	others := slices.DeleteFunc(members, func(m datadir.Member) bool { return m.Node == cfg.Self })
	for _, m := range others { // a member that has lost its metadata asks them, also if no configuration names them
		if cfg.Cluster != "" && !slices.ContainsFunc(cfg.Peers, func(p raftstore.Peer) bool { return p.Name == m.Node }) {
			cfg.Peers = append(cfg.Peers, raftstore.Peer{Name: m.Node, Addr: m.Address})
		}
	}
	store, err := raftstore.Open(cfg)
	var damage *raftstore.DamageError
	if !errors.As(err, &damage) {
		return store, err
	}
	if !data.Identity().Unused() && (cfg.Cluster == "" || len(others) == 0) {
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

// awaitsCopy is session.Config.AwaitsCopy. A copy that is not synchronised has not been searched for lost messages.
// If there is one, a master that does not answer counts as having lost some.
func (inc *incarnation) awaitsCopy(ctx context.Context, q *state.Queue) (awaits bool, err error) {
	node := sessionNode{inc}
	if err := node.CatchUp(ctx); err != nil {
		return false, err
	}
	node.View(func(s *state.State) {
		if now, ok := s.QueueByID(q.ID); ok {
			q = now
		}
	})
	unsearched := slices.ContainsFunc(q.Members, func(m state.Member) bool { return !m.Synchronised })
	_, err = inc.node.Masters.Figures(ctx, []*state.Queue{q}, func(_ *state.Queue, f info.Figures) error {
		awaits = f.LostPositions != "" && (unsearched || f.Syncing) || !f.Known && unsearched
		return nil
	})
	return awaits, err
}
