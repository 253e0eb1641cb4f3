package queueadmin

import (
	"context"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/queues/harm"
	"warren/metadata/state"
)

// Effects returns harm.Effects for two states, and asks the masters for the figures that matter. The figures of a master that has not
// answered when ctx ends are unknown.
func (m *Masters) Effects(ctx context.Context, before, after *state.State) []info.Effect {
	return m.effects(ctx, before, after, map[uint64]info.Figures{})
}

// effects is Effects with some figures that have been fetched already. It compares the states with the assumption that the other queues are
// empty, fetches the figures of all that the comparison has asked about, and repeats. A backlog may lead to further queues, such as its
// dead letter queue. So the last comparison has assumed nothing.
func (m *Masters) effects(ctx context.Context, before, after *state.State, fetched map[uint64]info.Figures) []info.Effect {
	for {
		var wanted []*state.Queue
		effects := harm.Effects(before, after, func(q *state.Queue) info.Figures {
			if _, asked := fetched[q.ID]; !asked {
				fetched[q.ID] = info.Figures{Known: true}
				if now, exists := m.record(q.ID); exists && now.Name == q.Name { // before may itself be planned, and have queues that do not exist yet
					wanted = append(wanted, now)
				}
			}
			return fetched[q.ID]
		})
		if len(wanted) == 0 {
			return effects
		}
		for _, q := range wanted {
			fetched[q.ID] = info.Figures{}
		}
		if ctx.Err() == nil {
			_, _ = m.Figures(ctx, wanted, func(q *state.Queue, f info.Figures) error { // each queue gets a row, also without an answer
				fetched[q.ID] = f
				return nil
			})
		}
	}
}

// snapshot returns a copy of the metadata on which changes may be tried.
func (m *Masters) snapshot() (s *state.State) {
	m.metadata.View(func(now *state.State) { s = now.Clone() })
	return s
}
