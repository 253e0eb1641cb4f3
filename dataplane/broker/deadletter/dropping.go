package deadletter

import (
	"bytes"
	"time"

	"warren/dataplane/broker/declare"
	"warren/dataplane/info"
	"warren/dataplane/queue"
	"warren/metadata/clock"
	"warren/metadata/state"
)

// How long dropped letters are reported after the last one. Whether a letter would find a route can be tried, so that
// report ends with its cure, and may last long otherwise. Whether a target would take it cannot.
const (
	unroutedFor = time.Hour
	refusedFor  = time.Minute
)

// dropping follows the letters that have lately reached no queue at all.
type dropping struct {
	count       int64
	first, last clock.Even
	// unrouted is the last one without its body; nil if it had a route, and was refused.
	unrouted *queue.Letter
}

func (d *dropping) over(now clock.Even) bool {
	return d.count == 0 || now.Sub(d.last) > unroutedFor.Milliseconds() || d.unrouted == nil && now.Sub(d.last) > refusedFor.Milliseconds()
}

// drop notes a letter that has no route, or with nil one that its targets have refused.
func (o *Outbox) drop(now clock.Even, unrouted *queue.Letter) {
	if o.to.Due { // such a message is like any other publish that nobody has asked for
		return
	}
	d := &o.dropping
	if d.over(now) {
		*d = dropping{first: now}
	}
	d.count++
	d.last, d.unrouted = now, nil
	if unrouted != nil {
		d.unrouted = &queue.Letter{Position: unrouted.Position, Reason: unrouted.Reason}
		from, to := &unrouted.Message, &d.unrouted.Message
		*to = *from
		to.Body, to.Properties = nil, bytes.Clone(from.Properties)
	}
}

// Dropping describes the letters of q that have lately reached no queue; nil if there were none, or the next would.
func (o *Outbox) Dropping(q *state.Queue, to declare.DeadLetters, now clock.Even) *info.DroppedLetters {
	d := &o.dropping
	if d.over(now) || !to.On || to.Keep {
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
	trial := Outbox{targets: o.targets, scratch: o.scratch, q: q, to: to}
	a := trial.route(d.unrouted, clock.Reading{Even: now})
	if len(a.targets) > 0 {
		*d = dropping{}
		return nil
	}
	if !to.HasKey {
		found.Key = d.unrouted.Message.RoutingKey
	}
	l := &trial.losses
	found.Cause = map[*lossCount]string{
		&l.noExchange: info.LetterNoExchange, &l.unroutable: info.LetterUnroutable, &l.cycle: info.LetterCycle, &l.malformed: info.LetterMalformed,
	}[a.misses[0].loss]
	return found
}
