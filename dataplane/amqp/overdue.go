package amqp

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"time"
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

// watchDeliveries closes channels with a delivery that has waited for its acknowledgement for too long, until stop.
func (s *Server) watchDeliveries(stop <-chan struct{}) {
	tick := time.NewTicker(max(min(cmp.Or(s.cfg.ConsumerTimeout/4, shortestLook), shortestLook), time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-stop:
			return
		}
		s.mu.Lock()
		conns := s.snapshot()
		s.mu.Unlock()
		now := time.Now()
		for _, c := range conns {
			c.mu.Lock()
			channels := slices.Collect(maps.Keys(c.present))
			c.mu.Unlock()
			for _, ch := range channels {
				ch.checkOverdue(now)
			}
		}
	}
}

// checkOverdue fails the channel if a delivery is overdue. Deliveries have no time of their own; what was given by each look is
// enough: a channel is closed at most two looks late.
func (ch *channel) checkOverdue(now time.Time) {
	timeout := ch.out.overdue(now, ch.conn.srv.timeoutOf)
	if timeout == 0 {
		return
	}
	ch.log(slog.LevelWarn, "channel closed: its client did not acknowledge a delivery in time", "timeout", timeout)
	ch.Fail(Errorf(PreconditionFailed, "delivery acknowledgement on channel %d timed out. Timeout value used: %d ms. "+
		"This timeout value can be configured, see consumers doc guide to learn more", ch.info.Number, timeout.Milliseconds()))
}

// overdue returns the timeout that a delivery has exceeded; 0 if none has.
func (o *outbox) overdue(now time.Time, timeoutOf func(ref any) time.Duration) time.Duration {
	if now.Before(o.nextLook) {
		return 0
	}
	waiting, pause := o.waiting(now), longestLook
	for ref, since := range waiting { // the backend is not asked under the lock
		timeout := timeoutOf(ref)
		if timeout > 0 && now.Sub(since) >= timeout {
			return timeout
		}
		pause = min(pause, cmp.Or(timeout/4, pause))
	}
	if len(waiting) > 0 {
		o.nextLook = now.Add(pause)
	}
	return 0
}

// waiting says, by Token.Ref, at which look the oldest delivery that waits was first seen. Only the marks of deliveries that wait are kept.
func (o *outbox) waiting(now time.Time) map[any]time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.unacked.entries) == 0 {
		o.marks = nil
		return nil
	}
	marks, since := append(o.marks, mark{now, o.nextTag}), map[any]time.Time{}
	o.marks = nil
	for _, e := range o.unacked.entries {
		if e.settled {
			continue
		}
		for marks[0].tag < e.tag {
			marks = marks[1:]
		}
		if n := len(o.marks); n == 0 || o.marks[n-1].tag != marks[0].tag {
			o.marks = append(o.marks, marks[0])
		}
		if _, older := since[e.token.Ref]; !older {
			since[e.token.Ref] = marks[0].at
		}
	}
	return since
}

// timeoutOf is the time to acknowledge deliveries with a Token.Ref; 0: for ever.
func (s *Server) timeoutOf(ref any) time.Duration {
	if s.cfg.QueueTimeout != nil {
		if own, ok := s.cfg.QueueTimeout(ref); ok {
			return own
		}
	}
	return s.cfg.ConsumerTimeout
}
