package queue

import (
	"warren/dataplane/base/info"
	"warren/metadata/base/clock"
)

// This file stores a few statistics about a queue's consumers on all copies. Monitoring uses them to explain a backlog: whether the queue
// has lost its workers or never had any, and whether a consumer takes unusually long for a message. The running figures are in progress.go.

// ConsumerStats are the statistics about a queue's consumers that each master passes on to the next. A new master needs them, because it
// cannot observe consumers that are gone or hang.
type ConsumerStats struct {
	// HadRegularConsumers is set if the queue has had regular consumers, and not only brief visitors; see consumerPresence.
	HadRegularConsumers bool
	// Typical and Longest are roughly the average and the longest time that a client needs for a message, in milliseconds (see info.ConsumerProgress).
	Typical, Longest int64
}

// ConsumerStatsKeeper is a Backing that passes the statistics on to later masters, lazily.
type ConsumerStatsKeeper interface {
	ConsumerStats() ConsumerStats
	KeepConsumerStats(ConsumerStats)
}

// consumerStatsMillis is the least time between two stored updates of the statistics, unless the change is urgent.
const consumerStatsMillis = 60_000

// stayMillis is how long consumers must stay at a queue to count as its regular consumers.
const stayMillis = 60_000

// consumerPresence distinguishes a queue's regular consumers from a client that only inspects the queue briefly. Such a visit must not make a queue
// that never has consumers, such as a delay queue, seem to have lost its workers.
type consumerPresence struct {
	// since is the time since which the queue has had consumers, or 0 if it has none.
	since clock.Even
	// settled counts the messages that consumers have acknowledged or rejected.
	settled int64
	// taken is settled plus the deliveries without acknowledgement, as of the last call of hasRegularConsumers.
	taken   int64
	takenAt clock.Even // when the first message was taken
}

// hasRegularConsumers reports whether the queue has regular consumers: they have stayed for stayMillis, or have come back to work as a periodic job
// does. A consumer that has taken no message counts only when it leaves, so that an idle queue writes nothing to disk.
func (p *Process) hasRegularConsumers() bool {
	v, left := &p.progress.consumerPresence, p.consumers.count == 0
	taken := v.settled + int64(p.stats.counters[info.DeliveredNoAck])
	if v.taken == 0 {
		v.takenAt = p.now
	}
	stayed := v.since != 0 && p.now.Sub(v.since) >= stayMillis && (taken > 0 || left)
	// A periodic job connects, works and leaves, so it never stays for long. It is recognised by taking further messages at least
	// stayMillis after the first. The total must exceed info.MaxAssumedInProgress, the few messages that a single visitor may hold at once.
	cameBack := taken > max(v.taken, info.MaxAssumedInProgress) && p.now.Sub(v.takenAt) >= stayMillis
	v.taken = taken
	if left {
		v.since = 0
	}
	return stayed || cameBack
}

// loadConsumerStats begins a term with the statistics that earlier masters have stored.
func (p *Process) loadConsumerStats() {
	if keeper, ok := p.b.(ConsumerStatsKeeper); ok {
		g, stats := &p.progress, keeper.ConsumerStats()
		g.kept, g.served, g.usual, g.longest, g.longestAt = stats, stats.HadRegularConsumers, float64(stats.Typical), stats.Longest, p.now
	}
}

// keepConsumerStats stores the statistics for later masters if they have changed much. That is kept rare, since each
// update goes to every disk.
func (p *Process) keepConsumerStats() {
	g := &p.progress
	g.served = g.served || p.hasRegularConsumers()
	stats, kept := ConsumerStats{g.served, int64(g.usual), g.longest}, g.kept
	if stats == kept {
		return
	}
	far := func(a, b int64) bool { return max(a, b) > 2*min(a, b) }
	// A change is stored at once if the queue has gained regular consumers, if no average was stored yet, or if the longest time has grown
	// by a quarter and exceeds trendMillis, the shortest period over which a backlog's trend is measured. Any other change must be by more
	// than a factor of two, and waits for consumerStatsMillis.
	urgent := stats.HadRegularConsumers != kept.HadRegularConsumers || kept.Typical == 0 || stats.Longest > max(kept.Longest+kept.Longest/4, trendMillis)
	recent := p.now.Sub(g.keptAt) < consumerStatsMillis
	similar := !far(stats.Typical, kept.Typical) && !far(stats.Longest, kept.Longest)
	if !urgent && (recent || similar) {
		return
	}
	g.kept, g.keptAt = stats, p.now
	if keeper, ok := p.b.(ConsumerStatsKeeper); ok && p.active() {
		keeper.KeepConsumerStats(stats)
	}
}
