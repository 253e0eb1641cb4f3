package metrics

import (
	"slices"

	"warren/dataplane/base/info"
)

func discardMetric(name, help string, of func(info.Discards) uint64) metric[info.Queue] {
	return metric[info.Queue]{"queue_metrics", name, help, func(q *info.Queue) float64 { return float64(of(q.Discarded)) }}
}

// discardMetrics are the metrics that count the messages which a queue has refused, dropped or dead-lettered. A queue's own series begins at
// zero on each node that its master comes to.
var discardMetrics = []metric[info.Queue]{
	discardMetric("queue_messages_expired_total", "Messages whose time to live ended", func(d info.Discards) uint64 { return d.Expired }),
	discardMetric("queue_messages_maxlen_total", "Messages pushed out by a length limit", func(d info.Discards) uint64 { return d.OverLength }),
	discardMetric("queue_messages_rejected_total", "Messages rejected without requeue", func(d info.Discards) uint64 { return d.Rejected }),
	discardMetric("queue_messages_delivery_limit_total", "Messages that reached the delivery limit",
		func(d info.Discards) uint64 { return d.DeliveryLimit }),
	discardMetric("queue_messages_purged_total", "Messages purged", func(d info.Discards) uint64 { return d.Purged }),
	discardMetric("queue_messages_refused_total", "Publishes that the queue did not take", func(d info.Discards) uint64 { return d.Refused }),
	discardMetric("queue_dead_letters_total", "Messages given to the dead letter exchange", func(d info.Discards) uint64 { return d.DeadLettered }),
	discardMetric("queue_dead_letters_cycle_total", "Dead letters dropped in a cycle", func(d info.Discards) uint64 { return d.Cycle }),
	discardMetric("queue_dead_letters_exchange_missing_total", "Dead letters dropped because their exchange does not exist",
		func(d info.Discards) uint64 { return d.NoExchange }),
	discardMetric("queue_dead_letters_unroutable_total", "Dead letters that their exchange routed to no queue",
		func(d info.Discards) uint64 { return d.Unroutable }),
	discardMetric("queue_dead_letters_refused_total", "Dead letters dropped because their target refused them",
		func(d info.Discards) uint64 { return d.Declined }),
	discardMetric("queue_dead_letters_abandoned_total", "Waiting dead letters dropped because the dead letter exchange was unset",
		func(d info.Discards) uint64 { return d.Abandoned }),
	discardMetric("queue_dead_letters_malformed_total", "Dead letters dropped because their headers could not be rewritten",
		func(d info.Discards) uint64 { return d.Malformed }),
}

// exchangeMetrics are the metrics that count the unroutable messages which this node's clients have published to an exchange.
var exchangeMetrics = []metric[info.Traffic]{
	{"exchange_metrics", "exchange_messages_unroutable_dropped_total", "Unroutable messages",
		func(t *info.Traffic) float64 { return float64(t.Messages.Count(info.Dropped)) }},
	{"exchange_metrics", "exchange_messages_unroutable_returned_total", "Unroutable messages, returned to their publishers",
		func(t *info.Traffic) float64 { return float64(t.Messages.Count(info.Returned)) }},
}

func (c *collector) exchanges(f *figures) {
	exchanges := slices.DeleteFunc(slices.Clone(f.Traffic), func(t info.Traffic) bool {
		return !t.OfExchange || len(c.vhosts) > 0 && !slices.Contains(c.vhosts, t.VHost)
	})
	of := func(t *info.Traffic) labels { return label("exchange", t.Exchange, "vhost", t.VHost) }
	sendCounters(c, "warren_", exchangeMetrics, pointersTo(exchanges), info.Traffic{Messages: f.Total}, of)
}
