package door

import (
	"cmp"
	"time"

	"warren/dataplane/logcategory"
)

// A channel with deliveries that wait for their acknowledgement is looked at four times within their shortest timeout, but within these
// bounds. The longer one is RabbitMQ's interval.
const (
	shortestLook = time.Second
	longestLook  = time.Minute
)

// mark is the highest delivery tag that a channel had given by a moment.
type mark struct {
	at  time.Time
	tag uint64
}

// watchDeliveries closes channels with a delivery that has waited for its acknowledgement for too long, and
// blocked connections that are broken, until stop.
func (d *Door) watchDeliveries(stop <-chan struct{}) {
	tick := time.NewTicker(max(min(cmp.Or(d.cfg.ConsumerTimeout/4, shortestLook), shortestLook), time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-stop:
			return
		}
		now := time.Now()
		for _, c := range d.snapshot() {
			c.endIfBroken()
			for _, ch := range c.openChannels() {
				ch.checkOverdue(now)
			}
		}
	}
}

// checkOverdue fails the channel if a delivery is overdue. Deliveries have no time of their own; what was given by each look is
// enough: a channel is closed at most two looks late.
func (ch *Channel) checkOverdue(now time.Time) {
	timeout := ch.looks.overdue(now, ch.front.Waiting, ch.client.door.timeoutOf)
	if timeout == 0 {
		return
	}
	ch.client.Log.Warn("channel closed: its client did not acknowledge a delivery in time", logcategory.Channel.Attr(),
		"channel", ch.info.Number, "timeout", timeout)
	ch.front.Fail(Errorf(PreconditionFailed, "delivery acknowledgement on channel %d timed out. Timeout value used: %d ms. "+
		"This timeout value can be configured, see consumers doc guide to learn more", ch.info.Number, timeout.Milliseconds()))
}

// looks says when a channel is looked at next.
type looks struct{ next time.Time }

// overdue returns the timeout that a delivery has exceeded; 0 if none has.
func (l *looks) overdue(now time.Time, look func(time.Time) Ages, timeoutOf func(ref any) time.Duration) time.Duration {
	if now.Before(l.next) {
		return 0
	}
	waiting, pause := look(now), longestLook
	for ref, since := range waiting { // the backend is not asked under the channel's lock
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

// Ages say, by Token.Ref, at which look the oldest delivery that waits was first seen.
type Ages map[any]time.Time

// Look adds the ages of the deliveries to since, which may be nil. Only the marks of deliveries that wait are kept.
func (u *Deliveries) Look(now time.Time, since Ages) Ages {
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

// timeoutOf is the time to acknowledge deliveries with a Token.Ref; 0: for ever.
func (d *Door) timeoutOf(ref any) time.Duration {
	if d.cfg.QueueTimeout != nil {
		if own, ok := d.cfg.QueueTimeout(ref); ok {
			return own
		}
	}
	return d.cfg.ConsumerTimeout
}
