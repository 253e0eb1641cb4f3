package queueadmin

import (
	"cmp"
	"context"
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/metadata/state"
)

// Activities returns a function that gives the activity (info.Consumer.Activity) of a consumer of one queue or, if name is empty, of any
// queue of a virtual host. It asks the masters of the queues with a single active consumer. If a master does not answer, no consumer of its
// queue counts as active. complete is false if a master did not answer in time.
func (m *Masters) Activities(ctx context.Context, vhost, name string) (of func(info.Consumer) string, complete bool) {
	var queues []*state.Queue
	m.metadata.View(func(s *state.State) {
		for _, q := range s.NamedQueues(vhost, name) {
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

// UnackedStats returns a function that gives the unsettled messages of a consumer, for one queue or, if name is empty, for all queues of a
// virtual host. The function returns nil if the master has not reported the consumer. Consumers of streams carry that information
// themselves.
func (m *Masters) UnackedStats(ctx context.Context, vhost, name string) (of func(info.Consumer) *info.UnackedStats) {
	var queues []*state.Queue
	m.metadata.View(func(s *state.State) { queues = s.NamedQueues(vhost, name) })
	queues = slices.DeleteFunc(queues, func(q *state.Queue) bool { return q.Type == state.Stream })
	type key struct {
		queue    string
		consumer info.ConsumerID
	}
	all := map[key]*info.UnackedStats{}
	_, _ = m.gatherFigures(ctx, m.copies.UnackedStats, queues, func(q *state.Queue, f info.Figures) error { // only the callback could return an error
		for i, h := range f.UnackedStats {
			all[key{q.Name, h.Consumer}] = &f.UnackedStats[i]
		}
		return nil
	})
	return func(k info.Consumer) *info.UnackedStats {
		id := info.ConsumerID{Node: k.Channel.Node, Incarnation: k.Channel.Creation, Number: k.Number}
		return cmp.Or(k.Held, all[key{k.Queue, id}])
	}
}

// Keys asks a queue's master about the keys of its messages.
func (m *Masters) Keys(ctx context.Context, q *state.Queue) (info.KeyReport, error) {
	return m.copies.Keys(ctx, q.Master, q.ID)
}
