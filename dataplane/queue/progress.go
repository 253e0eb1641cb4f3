package queue

import (
	"cmp"
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/clock"
)

// This file measures how well a queue's consumers keep up, so that monitoring can tell an operator why a backlog grows: the consumers are
// too slow, hang or are gone, or a poison message keeps coming back. The figures never affect deliveries. A message is finished when it is
// acknowledged or rejected, and the trend is how the backlog and the number of finished messages have changed over a recent period.

const (
	// trendMillis is the shortest period over which a backlog's trend is measured. A task is a client's work on one message. If tasks take
	// so long that fewer than trendTasks have been finished in a period, the period is lengthened to twice the usual time of a task.
	trendMillis = 15_000
	trendTasks  = 20
	// longestMillis is how long the longest task is remembered.
	longestMillis = 24 * 3600_000
	// usualOf is roughly the number of messages over which the time of a task is averaged.
	usualOf = 16
)

// progress holds this term's statistics on how well the consumers work off the queue. ConsumerProgress reports them
// as an info.ConsumerProgress.
type progress struct {
	// finished counts the messages that were acknowledged or rejected, and repeats the returns of messages that had
	// been delivered before.
	finished, repeats int64
	served            bool // the queue has regular consumers; see ConsumerStats
	consumerPresence  consumerPresence
	// usual and longest are the average and the longest time that a client worked at a message, in milliseconds.
	usual     float64
	longest   int64
	longestAt clock.Even
	// lastEmptyAt is when the queue was last seen without a ready message.
	lastEmptyAt clock.Even
	// older is the start of the period over which the trend is reported. newer replaces it when the next period has passed.
	older, newer trendSample
	// newerTasks is the value of finished when newer was taken.
	newerTasks int64
	// poison counts the returns of the message at poisonSeq, the oldest one that keeps coming back.
	poison    info.RequeueStats
	poisonSeq uint64
	// retried counts the repeated delayed retries since a message was last finished.
	retried info.RequeueStats
	taken   int64 // the number of finished messages at the last call of updateOutcomeStats
	// attended is when the queue last had a consumer, or a client last finished a message.
	attended clock.Even
	// expiredBefore is how many messages had expired at the time attended.
	expiredBefore uint64
	// kept is what was last stored for later masters, at keptAt.
	kept           ConsumerStats
	keptAt         clock.Even
	rejections     rejections
	autoAcked      int64      // deliveries without acknowledgement at the last call of updateOutcomeStats
	lastOverflowAt clock.Even // when a length limit last dropped or refused a message
}

// trendSample is a sample of the queue's figures at one time.
type trendSample struct {
	at clock.Even
	standing
}

// standing holds the figures whose change is the trend: the number of ready and outstanding messages, and the counts finished and repeats
// of progress.
type standing struct{ length, finished, repeats int64 }

// standing returns the present figures. Deliveries without acknowledgement count as finished.
func (p *Process) standing() standing {
	taken := int64(p.stats.counters[info.DeliveredNoAck] + p.stats.counters[info.GetNoAck])
	return standing{int64(p.readyCount() + p.outstanding()), p.progress.finished + taken, p.progress.repeats}
}

// sampleTrend takes a new sample whenever a period has passed, so that ConsumerProgress can report the change over at least one period. It is called
// before the time moves from p.now to now, and nothing has happened between those two times.
func (p *Process) sampleTrend(now clock.Even) {
	if !p.active() {
		return
	}
	p.updateOutcomeStats(now)
	g := &p.progress
	period := int64(trendMillis)
	if g.finished-g.newerTasks < trendTasks {
		period = max(period, 2*int64(g.usual))
	}
	if now >= g.newer.at && now.Sub(g.newer.at) < period {
		return
	}
	here := trendSample{now, p.standing()}
	switch {
	case g.newer.at == 0 || now < g.newer.at: // the first sample, or the clock has gone back
		g.older = here
	case now.Sub(p.now) >= period: // idle for a whole period, so the figures were the same a period ago
		g.older = trendSample{now.Add(-period), here.standing}
	default:
		g.older = g.newer
	}
	g.newer, g.newerTasks = here, g.finished
	if p.readyCount() == 0 {
		g.lastEmptyAt = now
	}
}

// updateOutcomeStats resets the count of retries once a client has finished a message, or no message is left. It also notes when the queue last
// had an active client, and counts deliveries without acknowledgement as successes against a run of rejections.
func (p *Process) updateOutcomeStats(now clock.Even) {
	g, here := &p.progress, p.standing()
	if here.finished != g.taken || (here.length == 0 && p.retries.count == 0) {
		g.retried = info.RequeueStats{}
	}
	// attended is now while the queue has a consumer. Without one, a message that was finished since the last call was finished at p.now.
	switch {
	case p.consumers.count > 0 || g.attended == 0:
		g.attended, g.expiredBefore = now, p.stats.discards.Expired
	case here.finished != g.taken:
		g.attended, g.expiredBefore = p.now, p.stats.discards.Expired
	}
	g.taken = here.finished
	// here.finished - g.finished is the total of deliveries without acknowledgement, so the argument is their number since the last call.
	g.rejections.succeed(here.finished - g.finished - g.autoAcked)
	g.autoAcked = here.finished - g.finished
}

// noteSettled updates the statistics when a delivery ends: the consumer's activity, and either the counts of returns or the times of tasks.
// In u, carried marks a delivery to a shovel, a federation link or a migration worker, which counts as no attempt, and again marks a
// message that had been delivered before.
func (p *Process) noteSettled(seq uint64, u *unacked, m *protocol.Ack) {
	g, c := &p.progress, u.consumer
	took := p.taskTime(u)
	p.noteOutcome(u, m)
	if c != nil {
		c.idleSince, c.reached, c.idleObserved = p.now, max(c.reached, u.since), true
		if m.Outcome == protocol.Acked {
			c.acks.Add(p.now, 1)
		}
	}
	if m.Outcome == protocol.Requeued {
		switch {
		case u.carried || m.Unseen || m.Cause == protocol.NoPenalty: // not a failed attempt of a client
		case !p.retries.has(seq): // the message does not wait for a delayed retry
			p.noteReturn(seq, u, m)
		case u.again:
			g.retried.Times++
			if g.retried.Times == 1 {
				g.retried.First = p.now
			}
			g.retried.Last = p.now
		}
		return
	}
	if c != nil && !u.carried {
		g.consumerPresence.settled++
	}
	g.finished++
	if took == 0 {
		return
	}
	if g.usual == 0 {
		g.usual = float64(took)
	}
	g.usual += (float64(took) - g.usual) / usualOf
	if took >= g.longest || (p.now.Sub(g.longestAt) > longestMillis && !u.behind) {
		g.longest, g.longestAt = took, p.now
	}
}

// taskTime returns how many milliseconds a client has worked at a message that it settles now, or 0 if that is not
// known. A consumer that holds many messages and settles them in order began with this one when it had settled the
// previous one.
func (p *Process) taskTime(u *unacked) int64 {
	c := u.consumer
	switch {
	case u.carried:
		return 0
	// A consumer with a large prefetch lets messages wait in its buffer, and that wait is no work. So the time is counted from the
	// consumer's previous settlement (idleSince) if two things hold. First, the consumer settles in order: it has settled no message that
	// was delivered later than this one (reached). Second, it held more than info.MaxAssumedInProgress messages at the delivery (behind).
	// For a delivery by an earlier master (inherited), the number that the consumer holds now is used instead.
	case c != nil && u.since >= c.reached && (u.behind || (u.inherited && c.idleObserved && c.unacked > info.MaxAssumedInProgress)):
		return p.now.Sub(max(u.since, c.idleSince))
	case u.inherited:
		return 0
	}
	return max(p.now.Sub(u.since), 1)
}

// noteReturn counts a message that a client has given back. The oldest such message is tracked as a possible poison message for as long as
// it is in the queue, because a worker that crashes on it may take minutes to come back.
func (p *Process) noteReturn(seq uint64, u *unacked, m *protocol.Ack) {
	g := &p.progress
	if u.again {
		g.repeats++
	}
	if u.consumer == nil && m.ByClient { // a client that gets a message and requeues it may only have inspected it
		return
	}
	if seq < g.poisonSeq || (seq > g.poisonSeq && !p.holdsPoisonMessage()) {
		g.poisonSeq, g.poison = seq, info.RequeueStats{First: p.now}
	}
	if seq == g.poisonSeq {
		g.poison.Times++
		g.poison.Last, g.poison.Abandoned = p.now, !m.ByClient && m.Cause == protocol.Failed
	}
}

// holdsPoisonMessage reports whether the queue still has the message whose returns are counted.
func (p *Process) holdsPoisonMessage() bool {
	seq := p.progress.poisonSeq
	if seq == 0 {
		return false
	}
	next, held := p.b.Next(seq)
	return held && next == seq && !p.letters.has(seq)
}

// ConsumerProgress describes the consumers' progress, for the diagnosis of backlogs. It is nil outside a term. The owner, which reads the
// oldest message, completes the fields that depend on that message (Death and Expiring).
func (p *Process) ConsumerProgress() *info.ConsumerProgress {
	if !p.active() {
		return nil
	}
	p.sampleTrend(p.now)
	g, now := &p.progress, p.standing()
	w := &info.ConsumerProgress{
		Now: p.now, Dry: g.lastEmptyAt, Usual: int64(g.usual), Longest: g.longest, Consumed: g.served, Period: p.now.Sub(g.older.at),
		Change: now.length - g.older.length, Finished: now.finished - g.older.finished, Repeats: now.repeats - g.older.repeats,
		Expiring: p.set.DeadLetter, Retries: g.retried, Attended: g.attended, Expired: int64(p.stats.discards.Expired - g.expiredBefore),
	}
	if p.holdsPoisonMessage() {
		w.Poison, w.PoisonEpoch, w.PoisonSeq = g.poison, p.b.EpochOf(g.poisonSeq), g.poisonSeq
	}
	var holders []*consumer
	for _, n := range p.peers {
		for _, c := range n.consumers {
			if c.unacked > 0 && !isCarrier(&c.args) { // shovels and federation links report their own reasons for waiting
				holders = append(holders, c)
			}
		}
	}
	slices.SortFunc(holders, func(a, b *consumer) int {
		return cmp.Or(cmp.Compare(a.idleSince, b.idleSince), compareNodes(a.node.id, b.node.id), cmp.Compare(a.args.ID, b.args.ID))
	})
	for _, c := range holders[:min(len(holders), info.MaxStalledConsumers)] {
		w.Quiet = append(w.Quiet, c.asUnackedConsumer())
	}
	if len(holders) > 0 {
		if c := slices.MaxFunc(holders, func(a, b *consumer) int { return a.unacked - b.unacked }); c.unacked > 1 {
			w.Fullest = new(c.asUnackedConsumer())
		}
	}
	return w
}

// asUnackedConsumer describes a consumer that holds messages, for ConsumerProgress.
func (c *consumer) asUnackedConsumer() info.UnackedConsumer {
	return info.UnackedConsumer{
		Channel: info.PID{Node: c.node.id.Name, Creation: c.node.id.Incarnation, ID: c.args.Connection, Serial: c.args.Channel},
		Tag:     c.args.Tag, Messages: int64(c.unacked), Since: c.idleSince, Earlier: !c.idleObserved, Reached: c.reached, Prefetch: c.args.Prefetch,
	}
}

// UnackedStats returns how many messages each consumer holds, and for how long. It visits every unacknowledged message.
func (p *Process) UnackedStats() (all []info.UnackedStats) {
	at := make(map[*consumer]int, p.consumers.count)
	for _, n := range p.peers {
		for _, c := range sortedConsumers(n) {
			at[c] = len(all)
			all = append(all, info.UnackedStats{
				Consumer: info.ConsumerID{Node: n.id.Name, Incarnation: n.id.Incarnation, Number: c.args.ID},
				Messages: int64(c.unacked), AckRate: c.acks.Rate(p.now),
			})
		}
	}
	for _, u := range p.unacked {
		if i, ok := at[u.consumer]; ok {
			all[i].Age = max(all[i].Age, (p.now.Sub(u.since))/1000)
			all[i].AgeAtLeast = all[i].AgeAtLeast || u.inherited
		}
	}
	return all
}
