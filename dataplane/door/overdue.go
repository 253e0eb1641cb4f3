package door

import (
	"cmp"
	"time"

	"warren/dataplane/base/logs/logcategory"
)

// This file enforces the consumer timeout. A "look" is one check of a channel's unacknowledged deliveries. A channel gets four looks within
// the shortest timeout of its deliveries, but the pause between them stays within these bounds. The upper bound is RabbitMQ's interval.
const (
	minCheckInterval = time.Second
	maxCheckInterval = time.Minute
)

// mark records the highest delivery tag that a channel had assigned at a moment.
type mark struct {
	at  time.Time
	tag uint64
}

// watchDeliveries runs until stop is closed. At each tick it closes the channels that have a delivery beyond its consumer timeout,
// and the blocked connections whose clients are gone.
func (d *Acceptor) watchDeliveries(stop <-chan struct{}) {
	tick := time.NewTicker(max(min(cmp.Or(d.cfg.ConsumerTimeout/4, minCheckInterval), minCheckInterval), time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-stop:
			return
		}
		now := time.Now()
		for _, c := range d.snapshot() {
			c.failIfBlockedAndGone()
			for _, ch := range c.openChannels() {
				ch.checkOverdue(now)
			}
		}
	}
}

// checkOverdue fails the channel if a delivery has exceeded its consumer timeout. A delivery has no timestamp of its own: its age
// counts from the first look that saw it. So a channel is closed at most two looks late.
func (ch *Channel) checkOverdue(now time.Time) {
	timeout := ch.schedule.overdue(now, ch.front.UnsettledAges, ch.client.door.timeoutOf)
	if timeout == 0 {
		return
	}
	ch.client.Log.Warn("channel closed: its client did not acknowledge a delivery in time", logcategory.Channel.Attr(),
		"channel", ch.info.Number, "timeout", timeout)
	ch.front.Fail(Errorf(PreconditionFailed, "delivery acknowledgement on channel %d timed out. Timeout value used: %d ms. "+
		"This timeout value can be configured, see consumers doc guide to learn more", ch.info.Number, timeout.Milliseconds()))
}

// overdueSchedule says when a channel's deliveries are checked next.
type overdueSchedule struct{ next time.Time }

// overdue checks a channel's deliveries if a check is due, and schedules the next one. look returns the ages of the deliveries by
// their queue, and timeoutOf a queue's timeout. The result is the timeout that a delivery has exceeded, or 0.
func (l *overdueSchedule) overdue(now time.Time, look func(time.Time) Ages, timeoutOf func(ref any) time.Duration) time.Duration {
	if now.Before(l.next) {
		return 0
	}
	waiting, pause := look(now), maxCheckInterval
	for ref, since := range waiting { // outside the channel's lock, because timeoutOf calls the backend
		timeout := timeoutOf(ref)
		if timeout > 0 && now.Sub(since) >= timeout {
			return timeout
		}
		pause = min(pause, cmp.Or(timeout/4, pause))
	}
	if len(waiting) > 0 {
		l.next = now.Add(pause)
	}
	return 0
}

// Ages maps each Token.Ref, which stands for a queue, to the time at which a look first saw the oldest of its unsettled
// deliveries.
type Ages map[any]time.Time

// CollectAges adds the ages of the unsettled deliveries to since, which may be nil, and returns it. It marks the present highest tag with
// now. A delivery's time is that of the earliest mark that covers its tag. Marks that date no unsettled delivery are dropped.
func (u *Deliveries) CollectAges(now time.Time, since Ages) Ages {
	if len(u.entries) == 0 {
		u.marks = nil
		return since
	}
	if since == nil {
		since = Ages{}
	}
	marks := append(u.marks, mark{now, u.last})
	u.marks = nil
	for _, e := range u.entries {
		if e.settled {
			continue
		}
		for marks[0].tag < e.Tag {
			marks = marks[1:]
		}
		if n := len(u.marks); n == 0 || u.marks[n-1].tag != marks[0].tag {
			u.marks = append(u.marks, marks[0])
		}
		if other, seen := since[e.Token.Ref]; !seen || marks[0].at.Before(other) {
			since[e.Token.Ref] = marks[0].at
		}
	}
	return since
}

// timeoutOf returns the consumer timeout for deliveries with this Token.Ref: that of their queue, or else that of the node. 0
// means none.
func (d *Acceptor) timeoutOf(ref any) time.Duration {
	if d.cfg.QueueTimeout != nil {
		if own, ok := d.cfg.QueueTimeout(ref); ok {
			return own
		}
	}
	return d.cfg.ConsumerTimeout
}
