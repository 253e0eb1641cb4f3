package analysis

import (
	"context"
	"fmt"
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/metadata/state"
)

// Delayed messages and pending dead letters were confirmed under the cluster's present policies, but will be routed under the policies that
// a restore brings. This file finds such waiting messages. Their routing keys are not known here, so they are assumed to reach any queue or
// exchange of their virtual host.

// waitingMessages maps each virtual host with waiting messages to one queue in which they wait.
func (c Cluster) waitingMessages(ctx context.Context, s *state.State) (map[string]string, error) {
	delays := func(q *state.Queue) bool { _, holds := q.HoldingExchange(); return holds }
	senders := slices.DeleteFunc(slices.Clone(s.Queues()), func(q *state.Queue) bool {
		return state.IsHistoryQueue(q.Name) || !delays(q) && !declare.SettingsFromRecord(q).DeadLetter
	})
	waiting := map[string]string{}
	_, err := c.Figures(ctx, senders, func(q *state.Queue, f info.Figures) error {
		// Messages may be waiting if the figures are unknown, if dead letters are pending, or if the queue's messages will become due or
		// expire.
		if !f.Known || f.MessagesDLX > 0 || f.Messages > 0 && (delays(q) || declare.SettingsFromRecord(q).TTL.Set) {
			waiting[q.Vhost] = q.Name
		}
		return nil
	})
	return waiting, err
}

func mayReachClause(queue string) string {
	return fmt.Sprintf("which the messages that wait in queue %q may reach", queue)
}
