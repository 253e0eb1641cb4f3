package deadletter

import (
	"bytes"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/queue"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// This file reports dead letters that reach no queue in the queue's statistics, so that an operator learns of a dead letter exchange that
// loses messages. These constants say how long the report lasts after the last dropped letter. Whether a letter would find a route now can
// be tested, so that report ends as soon as the route exists, and may otherwise last long. Whether a target would accept a letter cannot be
// tested, so that report is short.
const (
	unroutedFor = time.Hour
	refusedFor  = time.Minute
)

// dropping tracks the letters that have lately reached no queue at all.
type dropping struct {
	count       int64
	first, last clock.Even
	offset      int64 // real time less internal time, at the last drop
	// unrouted is the latest dropped letter without its body. It is nil if that letter had a route and was refused.
	unrouted *queue.Letter
}

// isStale reports whether there is nothing to report: no letter was dropped, or the last one is too long ago.
func (d *dropping) isStale(now clock.Even) bool {
	return d.count == 0 || now.Sub(d.last) > unroutedFor.Milliseconds() || (d.unrouted == nil && now.Sub(d.last) > refusedFor.Milliseconds())
}

// noteDropped notes for RecentDrops that a letter has reached no queue. unrouted is the letter if it had no route, and nil if its
// targets refused it.
func (o *Outbox) noteDropped(now clock.Reading, unrouted *queue.Letter) {
	if o.to.Due { // an unroutable delayed message is like any other unroutable publish
		return
	}
	d := &o.dropping
	if d.isStale(now.Even) {
		*d = dropping{first: now.Even}
	}
	d.count++
	d.last, d.offset, d.unrouted = now.Even, now.Offset(), nil
	if unrouted != nil {
		d.unrouted = &queue.Letter{Position: unrouted.Position, Reason: unrouted.Reason, Arrived: unrouted.Arrived}
		from, to := &unrouted.Message, &d.unrouted.Message
		*to = *from
		to.Body, to.Properties = nil, bytes.Clone(from.Properties)
	}
}

// RecentDrops describes the letters of q that have lately reached no queue. It routes the latest of them again to find the
// cause, and returns nil if that letter would find a queue now, or if there were none.
func (o *Outbox) RecentDrops(q *state.Queue, to declare.DeadLetters, now clock.Even) *info.DroppedLetters {
	d := &o.dropping
	if d.isStale(now) || !to.On || to.Keep { // with Keep, letters wait instead of being dropped
		*d = dropping{}
		return nil
	}
	found := &info.DroppedLetters{
		Run:   info.Run{Messages: d.count, First: now.Sub(d.first), Last: now.Sub(d.last)},
		Cause: info.LetterRefused, Exchange: to.Exchange, Key: to.Key,
	}
	if d.unrouted == nil {
		return found
	}
	// The letter is routed by a separate Outbox, so that the trial leaves the real one's counts of losses alone.
	trial := Outbox{targets: o.targets, scratch: o.scratch, q: q, to: to}
	a := trial.route(d.unrouted, clock.Reading{Even: now, Real: clock.Real(int64(now) + d.offset)})
	if len(a.targets) > 0 {
		*d = dropping{}
		return nil
	}
	if !to.HasKey {
		found.Key = d.unrouted.Message.RoutingKey
	}
	// The first miss points to the counter of its kind of loss, which identifies the cause.
	l := &trial.losses
	found.Cause = map[*lossCount]string{
		&l.noExchange: info.LetterNoExchange, &l.unroutable: info.LetterUnroutable, &l.cycle: info.LetterCycle, &l.malformed: info.LetterMalformed,
	}[a.misses[0].loss]
	return found
}
