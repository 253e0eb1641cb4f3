package mirror

import (
	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/queue"
)

// consumerStats holds the newest statistics of how long the queue's consumers take, so that they survive a change of master.
type consumerStats struct {
	queue.ConsumerStats
	unsent bool // the statistics have yet to be stored and broadcast
}

var _ queue.ConsumerStatsKeeper = backing{}

// ConsumerStats implements queue.ConsumerStatsKeeper.
func (b backing) ConsumerStats() queue.ConsumerStats { return b.r.consumerStats.ConsumerStats }

// KeepConsumerStats implements queue.ConsumerStatsKeeper.
func (b backing) KeepConsumerStats(stats queue.ConsumerStats) {
	b.r.consumerStats = consumerStats{ConsumerStats: stats, unsent: true}
}

// resend has the statistics sent again, for a mirror that joins.
func (s *consumerStats) resend() { s.unsent = s.ConsumerStats != queue.ConsumerStats{} }

// servedFlag encodes stats.HadRegularConsumers as a number, for the ring and the disk.
func servedFlag(stats queue.ConsumerStats) uint64 {
	if stats.HadRegularConsumers {
		return 1
	}
	return 0
}

// broadcastConsumerStats stores and broadcasts new statistics.
func (r *Replica) broadcastConsumerStats() error {
	if !r.consumerStats.unsent || r.role != Master {
		return nil
	}
	stats := r.consumerStats.ConsumerStats
	if err := r.storeConsumerStats(stats); err != nil {
		return err
	}
	return r.broadcastControl(encodeConsumerStats(stats))
}

// encodeConsumerStats encodes the ring operation that carries the statistics.
func encodeConsumerStats(stats queue.ConsumerStats) []byte {
	b := head(start(32), 3, opConsumerStats)
	b = fastmsgpack.AppendUint(b, servedFlag(stats))
	b = fastmsgpack.AppendInt(b, stats.Typical)
	return fastmsgpack.AppendInt(b, stats.Longest)
}

func readConsumerStats(r *fastmsgpack.Reader) queue.ConsumerStats {
	return queue.ConsumerStats{HadRegularConsumers: r.Uint() != 0, Typical: r.Int(), Longest: r.Int()}
}

// storeConsumerStats adopts the statistics and writes them. They become durable with the next sync.
func (r *Replica) storeConsumerStats(stats queue.ConsumerStats) error {
	r.consumerStats = consumerStats{ConsumerStats: stats}
	if !r.cfg.Durable {
		return nil
	}
	if err := r.records().putConsumerStats(stats); err != nil {
		return r.failed("store how long consumers take", err)
	}
	return nil
}
