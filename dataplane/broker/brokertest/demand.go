package brokertest

import (
	"context"

	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// Demand returns a queue's demand for messages, as queuehost.Host.Demand does.
func (q *Queues) Demand(ctx context.Context, id uint64) (queue.Demand, error) {
	answer := make(chan queue.Demand, 1)
	q.post(func() {
		var d queue.Demand
		if m := q.masters[backingqueue.ID(id)]; m != nil {
			d = m.process.Demand()
		}
		answer <- d
	})
	select {
	case d := <-answer:
		return d, nil
	case <-ctx.Done():
		return queue.Demand{}, ctx.Err()
	}
}
