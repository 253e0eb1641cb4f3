package deadletter

import (
	"errors"
	"slices"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/exchange"
	"warren/metadata/base/clock"
)

// warnInterval is the least time between two warnings about the same kind of dropped dead letter from one queue.
const warnInterval = time.Minute

// lossCount counts the dead letters of a queue that are dropped for one reason.
type lossCount struct {
	kind   traffic.Loss
	count  uint64
	warned clock.Even
}

// losses has a count for each reason why dead letters are dropped. abandoned counts those that still waited when the queue's dead letter
// exchange was unset, and malformed those whose headers could not be read or extended.
type losses struct{ cycle, noExchange, unroutable, refused, abandoned, malformed lossCount }

func newLosses() losses {
	return losses{
		cycle:      lossCount{kind: traffic.LetterInCycle},
		noExchange: lossCount{kind: traffic.LetterWithoutExchange},
		unroutable: lossCount{kind: traffic.LetterUnroutable},
		refused:    lossCount{kind: traffic.LetterDeclined},
		abandoned:  lossCount{kind: traffic.LetterAbandoned},
		malformed:  lossCount{kind: traffic.LetterMalformed},
	}
}

// dropReason describes a miss, a reason why a dead letter does not reach a queue. It has the counter to raise, and the text and fields for
// the log.
type dropReason struct {
	loss   *lossCount
	text   string
	fields []any
}

// miss returns a dropReason that is counted in l.
func (l *lossCount) miss(text string, fields ...any) dropReason { return dropReason{l, text, fields} }

// countMisses counts the misses of a dead letter, and logs each kind at most once in warnInterval. It counts nothing for a queue that keeps its
// dead letters instead of dropping them.
func (o *Outbox) countMisses(now clock.Even, misses ...dropReason) {
	if o.to.Keep { // the letter is not lost, but waits for a route
		return
	}
	for _, m := range misses {
		l := m.loss
		l.count++
		o.deaths.CountLoss(l.kind, 1)
		if l.warned == 0 || now.Sub(l.warned) >= warnInterval.Milliseconds() {
			l.warned = now
			o.log.Warn(m.text, slices.Concat(m.fields, []any{"count", l.count})...)
		}
	}
}

// unrouted returns the miss for a message that the exchange with this name has routed to no queue. what is the log's word for the kind of
// message, and err is the error of the routing, if any.
func (l *losses) unrouted(what, name, key string, err error) dropReason {
	if unknown := (*exchange.UnknownExchangeError)(nil); errors.As(err, &unknown) {
		return l.noExchange.miss(what+" dropped: the "+what+" exchange does not exist", "exchange", name)
	}
	fields := []any{"exchange", name, "routing_key", key}
	if err != nil {
		fields = append(fields, "error", err)
	}
	return l.unroutable.miss(what+" dropped: the exchange routes it to no queue", fields...)
}

// AddLosses sets the counts of dropped dead letters in d.
func (o *Outbox) AddLosses(d *info.Discards) {
	l := &o.losses
	d.Cycle, d.NoExchange, d.Unroutable = l.cycle.count, l.noExchange.count, l.unroutable.count
	d.Declined, d.Abandoned, d.Malformed = l.refused.count, l.abandoned.count, l.malformed.count
}
