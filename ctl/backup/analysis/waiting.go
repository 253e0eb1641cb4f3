package analysis

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/backup/catalog"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// Messages that wait for their time or their target were confirmed under the policies of today, and meet those of a
// restore only when they move on. Nobody knows their routing keys here, so any queue or exchange of their virtual host
// may be on their way.

// waitingMessages names, for each virtual host that has such messages, one queue in which they wait.
func (c Cluster) waitingMessages(ctx context.Context, s *state.State) (map[string]string, error) {
	delays := func(q *state.Queue) bool { _, holds := q.HoldsFor(); return holds }
	senders := slices.DeleteFunc(slices.Clone(s.Queues()), func(q *state.Queue) bool {
		return state.IsHistoryQueue(q.Name) || !delays(q) && !settingsOf(q).DeadLetter
	})
	waiting := map[string]string{}
	_, err := c.Figures(ctx, senders, func(q *state.Queue, f info.Figures) error {
		if !f.Known || f.MessagesDLX > 0 || f.Messages > 0 && (delays(q) || settingsOf(q).TTL.Set) {
			waiting[q.Vhost] = q.Name
		}
		return nil
	})
	return waiting, err
}

func mayReach(queue string) string {
	return fmt.Sprintf("which the messages that wait in queue %q may reach", queue)
}

// findLostAlternates blames the policies that take away or change the alternate exchange that a policy has given.
func (t *policyTrial) findLostAlternates(waiting map[string]string) {
	const key = "alternate-exchange"
	for vhost, queue := range waiting {
		for _, was := range t.before.Exchanges(vhost) {
			x, exists := t.after.Exchange(vhost, was.Name)
			before, had := was.Effective.String(key)
			if !exists || !had {
				continue
			}
			now, _ := x.Effective.String(key)
			if i, isNew := t.policies[[3]string{catalog.Policy, vhost, x.Policy}]; isNew && now != before {
				t.harms[i] = fmt.Sprintf("it would change the alternate exchange of exchange %q, %s",
					x.Name, mayReach(queue))
			}
		}
	}
}
