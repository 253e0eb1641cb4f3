package queueadmin

import (
	"cmp"
	"context"
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/metadata/state"
)

// Activities finds out what the consumers of a virtual host's queues do (info.Consumer.Activity): it asks the masters of the queues with a
// single active consumer. A queue whose master does not answer has nobody active. complete is false if one did not answer in time.
func (m *Masters) Activities(ctx context.Context, vhost string) (of func(info.Consumer) string, complete bool) {
	var queues []*state.Queue
	m.metadata.View(func(s *state.State) {
		for _, q := range s.VhostQueues(vhost) {
			if declare.SingleActive(q) {
				queues = append(queues, q)
			}
		}
	})
	active := make(map[string]info.ConsumerID, len(queues))
	complete, _ = m.Figures(ctx, queues, func(q *state.Queue, f info.Figures) error {
		active[q.Name] = f.Active
		return nil
	})
	return func(k info.Consumer) string {
		id, single := active[k.Queue]
		switch {
		case !single:
			return info.ActivityUp
		case k.Number != 0 && id == info.ConsumerID{Node: k.Channel.Node, Incarnation: k.Channel.Creation, Number: k.Number}:
			return info.ActivitySingleActive
		}
		return info.ActivityWaiting
	}, complete
}

// Holdings finds out what the consumers of a queue hold, or with an empty name those of all queues of a virtual host.
// The answer is nil where the master has not told it. Readers of streams know it themselves.
func (m *Masters) Holdings(ctx context.Context, vhost, name string) (of func(info.Consumer) *info.Holding) {
	var queues []*state.Queue
	m.metadata.View(func(s *state.State) { queues = s.VhostQueues(vhost) })
	queues = slices.DeleteFunc(queues, func(q *state.Queue) bool { return q.Type == state.Stream || (name != "" && q.Name != name) })
	type key struct {
		queue    string
		consumer info.ConsumerID
	}
	all := map[key]*info.Holding{}
	_, _ = m.gather(ctx, m.copies.Holdings, queues, func(q *state.Queue, f info.Figures) error { // only a row could fail
		for i, h := range f.Holdings {
			all[key{q.Name, h.Consumer}] = &f.Holdings[i]
		}
		return nil
	})
	return func(k info.Consumer) *info.Holding {
		id := info.ConsumerID{Node: k.Channel.Node, Incarnation: k.Channel.Creation, Number: k.Number}
		return cmp.Or(k.Held, all[key{k.Queue, id}])
	}
}
