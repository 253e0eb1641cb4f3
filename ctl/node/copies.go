package node

import (
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/info"
	"warren/metadata/state"
)

func (a replicaAdmin) copyHandlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleList(admin.ListCopies, a.listCopies),
		admin.HandleList(admin.ListSynchronisations, a.listSynchronisations),
	}
}

func (a replicaAdmin) listCopies(_ context.Context, t admin.Named) (out []admin.QueueCopies, _ error) {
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
	knowledge := a.prober.Knowledge()
	for _, q := range queues {
		c := admin.QueueCopies{
			VHost: q.Vhost, Name: q.Name, Policy: q.Policy, Status: statusAsKnown(q, knowledge), Master: q.Master, Mirrored: q.Mirrored(),
			Exclusive: q.Exclusive, Wanted: q.CopiesWanted(nodes), Copies: slices.Grow([]admin.Copy(nil), len(q.Members)),
		}
		for _, m := range q.Members {
			m = memberAsKnown(m, knowledge)
			c.Copies = append(c.Copies, admin.Copy{Node: m.Node, State: m.State.String(), Synchronised: m.Synchronised})
		}
		out = append(out, c)
	}
	return out, nil
}

func (a replicaAdmin) listSynchronisations(ctx context.Context, _ admin.None) (out []admin.Synchronisation, _ error) {
	mirrors := map[uint64][]string{}
	var queues []*state.Queue
	a.n.View(func(s *state.State) {
		for _, q := range s.Queues() {
			if q.Status != state.QueueRunning {
				continue
			}
			for _, m := range q.Members {
				if m.State == state.MemberUp && !m.Synchronised {
					mirrors[q.ID] = append(mirrors[q.ID], m.Node)
				}
			}
			if mirrors[q.ID] != nil {
				queues = append(queues, q)
			}
		}
	})
	d := a.describer(ctx, queues)
	complete, err := a.n.Masters.Figures(ctx, queues, func(q *state.Queue, f info.Figures) error {
		out = append(out, admin.Synchronisation{Queue: d.queueInfo(q, f), Mirrors: mirrors[q.ID], Manual: q.Effective.HA().SyncMode != "automatic"})
		return nil
	})
	if err == nil && !complete {
		err = admin.Errorf(admin.CodeTimeout, "some queues did not answer")
	}
	return out, err
}
