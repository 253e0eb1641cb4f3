package queuehost

import (
	"context"

	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/mirror"
	"warren/dataplane/mirror/snapshot"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// This file opens the host's copies to the visitors of package copyaccess.

// Copies returns the access to this host's copies for backups, restores, and the readers of streams and tables.
func (h *Host) Copies() *copyaccess.Copies { return &h.access }

func (h *Host) initAccess() {
	h.access = copyaccess.Copies{
		Self: h.cfg.Self.Name, Visit: h.visit, Record: h.queue,
		Peers: h.cfg.Peers, Clock: h.cfg.Clock, Pools: &h.cfg.Pools, Stalls: h.cfg.Stalls, Removals: h.cfg.Removals,
	}
}

// visit is copyaccess.Copies.Visit.
func (h *Host) visit(ctx context.Context, id uint64, f func(copyaccess.Copy)) error {
	c := h.copy(backingqueue.ID(id))
	if c == nil {
		return copyaccess.ErrNoCopy
	}
	_, err := ask(ctx, c, func() (struct{}, error) {
		f(visited{c})
		return struct{}{}, nil
	})
	return err
}

// visited implements copyaccess.Copy.
type visited struct{ c *queueCopy }

func (v visited) Record() *state.Queue     { return v.c.q }
func (v visited) Replica() *mirror.Replica { return v.c.replica }
func (v visited) Tap() *snapshot.Tap       { return v.c.store }
func (v visited) Process() *queue.Process  { return v.c.process }
func (v visited) IsActingMaster() bool     { return v.c.isActingMaster() }
func (v visited) HoldsLeases() bool        { return v.c.leases.held() }
func (v visited) Notes() *copyaccess.Notes { return &v.c.visitorNotes }

func (v visited) ReaderMaySkip(from, to uint64, awaitCopies bool) bool {
	return v.c.readerMaySkip(from, to, awaitCopies)
}
