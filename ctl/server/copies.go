package server

import (
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// copyHandlers returns the handlers that list, for many queues at once, where the copies are and which mirrors are not synchronised.
func (a replicaAdmin) copyHandlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleList(admin.ListCopies, a.listCopies),
		admin.HandleList(admin.ListSynchronisations, a.listSynchronisations),
	}
}

// listCopies lists the copies of each queue and their states, in one virtual host or, if none is named, in all.
func (a replicaAdmin) listCopies(_ context.Context, t admin.ObjectName) (out []admin.QueueCopies, _ error) {
	var queues []*state.Queue
	var nodes []*state.Node
	a.n.View(func(s *state.State) {
		nodes = s.Nodes()
		if t.VHost == "" {
			queues = s.Queues()
		} else {
			queues = s.VhostQueues(t.VHost)
		}
	})
	out = slices.Grow(out, len(queues))
	knowledge := a.prober.Visibility()
	for _, q := range queues {
		c := admin.QueueCopies{
			VHost: q.Vhost, Name: q.Name, Policy: q.Policy, Status: knownStatus(q, knowledge), Master: q.Master, Mirrored: q.Mirrored(),
			Exclusive: q.Exclusive, Wanted: q.CopiesWanted(nodes), Copies: slices.Grow([]admin.Copy(nil), len(q.Members)),
		}
		for _, m := range q.Members {
			m = memberAwayIfUnreachable(m, knowledge)
			c.Copies = append(c.Copies, admin.Copy{Node: m.Node, State: m.State.String(), Synchronised: m.Synchronised})
		}
		out = append(out, c)
	}
	return out, nil
}

// listSynchronisations lists the queues that have unsynchronised mirrors in their rings, with the figures from their masters.
func (a replicaAdmin) listSynchronisations(ctx context.Context, _ admin.None) (out []admin.Synchronisation, _ error) {
	var queues []*state.Queue
	a.n.View(func(s *state.State) {
		for _, q := range s.Queues() {
			if mirrors, _ := unsynchronisedMirrors(q, true); len(mirrors) > 0 { // true: only the figures below show whether a synchronisation runs
				queues = append(queues, q)
			}
		}
	})
	d := a.describer(ctx, queues)
	complete, err := a.n.Masters.Figures(ctx, queues, func(q *state.Queue, f info.Figures) error {
		if mirrors, manual := unsynchronisedMirrors(q, f.Syncing); len(mirrors) > 0 {
			out = append(out, admin.Synchronisation{Queue: d.queueInfo(q, f), Mirrors: mirrors, Manual: manual})
		}
		return nil
	})
	if err == nil && !complete {
		err = admin.Errorf(admin.CodeTimeout, "some queues did not answer")
	}
	return out, err
}

// unsynchronisedMirrors returns the unsynchronised mirrors in the ring of a running queue, and whether any of them waits for sync_queue. A
// temporary stand-in normally gets only new messages, so being unsynchronised is no fault. It counts only while the queue is syncing, since
// an operator may then have asked for its synchronisation.
func unsynchronisedMirrors(q *state.Queue, syncing bool) (nodes []string, manual bool) {
	if q.Status != state.QueueRunning {
		return nil, false
	}
	for _, m := range q.Members {
		if m.State == state.MemberUp && !m.Synchronised && (syncing || !m.StandsInTemporarily()) {
			nodes, manual = append(nodes, m.Node), manual || q.WaitsForSyncQueue(m)
		}
	}
	return nodes, manual
}
