package queueadmin

import (
	"context"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/queues/harm"
	"warren/metadata/state"
)

// ExcessWarnings warns of the messages that new length limits would push out of their queues. changes come from the dry run of a change of
// policy. Only the masters of queues that get a stricter limit, and of their dead letter queues, are asked.
func (m *Masters) ExcessWarnings(ctx context.Context, changes []state.Change) []string {
	var all []*harm.Alteration
	var queues []*state.Queue
	byID := map[uint64]*harm.Alteration{}
	for _, c := range changes {
		if c.Kind == state.QueueChanged && c.OldQueue != nil && harm.Shortens(c.OldQueue, c.Queue) {
			a := &harm.Alteration{Before: c.OldQueue, After: c.Queue}
			all, queues, byID[c.Queue.ID] = append(all, a), append(queues, c.OldQueue), a
		}
	}
	if len(all) == 0 {
		return nil
	}
	// After an error, the figures of the remaining queues stay unknown, and the warnings say so.
	_, _ = m.Figures(ctx, queues, func(q *state.Queue, f info.Figures) error {
		byID[q.ID].Figures = f
		return nil
	})
	m.predictOverflow(ctx, all)
	return harm.Excess(all)
}
