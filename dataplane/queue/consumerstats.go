package queue

import (
	"warren/dataplane/base/info"
	"warren/metadata/base/clock"
)

// ConsumerStats is what the masters of a queue have learnt of its consumers. A new master needs it, because it learns nothing
// from consumers that are gone or hang (backlogs.md, What a master notes).
type ConsumerStats struct {
	// Served: the queue has consumers of its own; see visits.
	Served bool
	// Usual and Longest are roughly those of info.Work.
	Usual, Longest int64
}

// ConsumerStatsKeeper is a Backing that passes the statistics on to later masters, lazily.
type ConsumerStatsKeeper interface {
	ConsumerStats() ConsumerStats
	KeepConsumerStats(ConsumerStats)
}

// consumerStatsMillis is the least time between two updates of the statistics that differ only in the times of short tasks.
const consumerStatsMillis = 60_000

// stayMillis is how long consumers must be at a queue to be its own.
const stayMillis = 60_000

// visits tells a queue's own consumers from somebody who only looks into it. Such a look must not make a queue that
// never has consumers, such as a delay queue, seem to have lost its workers.
type visits struct {
	// since is the time since which the queue has had consumers, or 0 if it has none.
	since clock.Even
	// settled counts the messages that consumers have acknowledged or rejected.
	settled int64
	// taken is settled plus the deliveries without acknowledgement, as of the last look. takenAt is when the first was
	// taken.
	taken   int64
	takenAt clock.Even // when the first was
}

// servedByNow reports whether the queue has consumers of its own: they have stayed for stayMillis, or have come back to
// work as a periodic job does. A consumer that only waits counts when it leaves, so that an idle queue writes nothing.
func (p *Process) servedByNow() bool {
	v, left := &p.progress.visits, p.consumers.count == 0
	taken := v.settled + int64(p.stats.tally[info.DeliveredNoAck])
	if v.taken == 0 {
		v.takenAt = p.now
	}
	stayed := v.since != 0 && p.now.Sub(v.since) >= stayMillis && (taken > 0 || left)
	cameBack := taken > max(v.taken, info.Hoard) && p.now.Sub(v.takenAt) >= stayMillis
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
		g.kept, g.served, g.usual, g.longest, g.longestAt = stats, stats.Served, float64(stats.Usual), stats.Longest, p.now
	}
}

// keepConsumerStats stores the statistics for later masters if they have changed much. That is kept rare, since each
// update goes to every disk.
func (p *Process) keepConsumerStats() {
	g := &p.progress
	g.served = g.served || p.servedByNow()
	stats, kept := ConsumerStats{g.served, int64(g.usual), g.longest}, g.kept
	if stats == kept {
		return
	}
	far := func(a, b int64) bool { return max(a, b) > 2*min(a, b) }
	urgent := stats.Served != kept.Served || kept.Usual == 0 || stats.Longest > max(kept.Longest+kept.Longest/4, trendMillis)
	recent := p.now.Sub(g.keptAt) < consumerStatsMillis
	similar := !far(stats.Usual, kept.Usual) && !far(stats.Longest, kept.Longest)
	if !urgent && (recent || similar) {
		return
	}
	g.kept, g.keptAt = stats, p.now
	if keeper, ok := p.b.(ConsumerStatsKeeper); ok && p.active() {
		keeper.KeepConsumerStats(stats)
	}
}
