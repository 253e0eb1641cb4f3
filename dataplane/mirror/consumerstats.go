package mirror

import (
	"slices"

	"warren/dataplane/backingqueue"
	"warren/dataplane/message/wire"
	"warren/dataplane/queue"
)

// On disk a queue.ConsumerStats is the line consumerStatsRef of the store's table of origins.
const consumerStatsRef = arrivalRef - 1

// consumerStats is the queue.ConsumerStats that this copy knows.
type consumerStats struct {
	queue.ConsumerStats
	untold bool // the master's disk or a mirror lacks it
}

var _ queue.ConsumerStatsKeeper = backing{}

// ConsumerStats implements queue.ConsumerStatsKeeper.
func (b backing) ConsumerStats() queue.ConsumerStats { return b.r.consumerStats.ConsumerStats }

// KeepConsumerStats implements queue.ConsumerStatsKeeper.
func (b backing) KeepConsumerStats(h queue.ConsumerStats) { b.r.consumerStats = consumerStats{h, true} }

// load takes the statistics out of the store's table of origins, and returns the other lines.
func (h *consumerStats) load(lines []backingqueue.Origin) []backingqueue.Origin {
	return slices.DeleteFunc(lines, func(o backingqueue.Origin) bool {
		if o.Ref == consumerStatsRef {
			h.ConsumerStats = queue.ConsumerStats{Served: o.Number != 0, Usual: int64(o.ID.Connection), Longest: int64(o.ID.Channel)}
		}
		return o.Ref == consumerStatsRef
	})
}

// retell has the statistics sent again, for a mirror that joins.
func (h *consumerStats) retell() { h.untold = h.ConsumerStats != queue.ConsumerStats{} }

func (h *consumerStats) served() uint64 {
	if h.Served {
		return 1
	}
	return 0
}

// tellConsumerStats stores and broadcasts new statistics, once all nodes can read them.
func (r *Replica) tellConsumerStats() error {
	h := &r.consumerStats
	if !h.untold || r.role != Master || r.cfg.Pages == nil || !r.cfg.Pages() {
		return nil
	}
	if err := r.storeConsumerStats(h.ConsumerStats); err != nil {
		return err
	}
	return r.tell(wire.AppendInt(wire.AppendInt(wire.AppendUint(head(start(32), 3, opConsumerStats), h.served()), h.Usual), h.Longest))
}

func readConsumerStats(r *wire.Reader) queue.ConsumerStats {
	return queue.ConsumerStats{Served: r.Uint() != 0, Usual: r.Int(), Longest: r.Int()}
}

// storeConsumerStats shares the sync of whatever follows.
func (r *Replica) storeConsumerStats(h queue.ConsumerStats) error {
	r.consumerStats = (consumerStats{ConsumerStats: h})
	if !r.cfg.Durable {
		return nil
	}
	times := backingqueue.OriginID{Connection: uint64(h.Usual), Channel: uint64(h.Longest)}
	if _, err := r.q.SetOrigin(backingqueue.Origin{Ref: consumerStatsRef, ID: times, Number: r.consumerStats.served()}); err != nil {
		return r.failed("store how long consumers take", err)
	}
	return nil
}
