package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"warren/dataplane/broker/datadir"
	"warren/metadata/raftstore"
)

// openStore opens the metadata. Damaged ones are set aside if the data directory knows other members, which send them again.
func openStore(cfg raftstore.Config, data *datadir.Dir, log *slog.Logger) (*raftstore.Store, error) {
	store, err := raftstore.Open(cfg)
	var damage *raftstore.DamageError
	if !errors.As(err, &damage) {
		return store, err
	}
	members, merr := data.Members()
	if merr != nil {
		log.Warn("cannot read the list of cluster members", "error", merr)
	}
	others := slices.DeleteFunc(members, func(m datadir.Member) bool { return m.Node == cfg.Self })
	if !data.Identity().Unused() && (cfg.Cluster == "" || len(others) == 0) {
		return nil, fmt.Errorf("%w. No other node has them: restore the data directory from a backup, or move it away to start empty", err)
	}
	to, err := raftstore.SetAside(cfg.Dir)
	if err != nil {
		return nil, errors.Join(damage, err)
	}
	log.Error("the metadata on this node's disk are damaged; they are set aside, and the other members send them again",
		"error", damage, "path", to)
	for _, m := range others {
		if !slices.ContainsFunc(cfg.Peers, func(p raftstore.Peer) bool { return p.Name == m.Node }) {
			cfg.Peers = append(cfg.Peers, raftstore.Peer{Name: m.Node, Addr: m.Address})
		}
	}
	return raftstore.Open(cfg)
}
