package deadletter

import (
	"errors"
	"slices"
	"time"

	"warren/dataplane/exchange"
	"warren/dataplane/info"
	"warren/metadata/clock"
)

// warnInterval is how long the log keeps quiet about further losses of one kind from one queue.
const warnInterval = time.Minute

// lossCount counts the dead letters of a queue that are dropped for one reason.
type lossCount struct {
	count  uint64
	warned clock.Even
}

type losses struct{ cycle, noExchange, unroutable, refused, abandoned, malformed lossCount }

// miss is why a letter does not reach a queue: what counts it, and what the log says.
type miss struct {
	loss   *lossCount
	text   string
	fields []any
}

func (l *lossCount) miss(text string, fields ...any) miss { return miss{l, text, fields} }

// lose counts the misses of a letter, and logs each unless that was done a moment ago.
func (o *Outbox) lose(now clock.Even, misses ...miss) {
	if o.to.Keep { // it waits for a route
		return
	}
	for _, m := range misses {
		l := m.loss
		l.count++
		if l.warned == 0 || now.Sub(l.warned) >= warnInterval.Milliseconds() {
			l.warned = now
			o.log.Warn(m.text, slices.Concat(m.fields, []any{"count", l.count})...)
		}
	}
}

// unrouted is the miss of a letter for which the exchange has found no queue; err is the routing's.
func (l *losses) unrouted(what, name, key string, err error) miss {
	if unknown := (*exchange.UnknownExchangeError)(nil); errors.As(err, &unknown) {
		return l.noExchange.miss(what+" dropped: the "+what+" exchange does not exist", "exchange", name)
	}
	fields := []any{"exchange", name, "routing_key", key}
	if err != nil {
		fields = append(fields, "error", err)
	}
	return l.unroutable.miss(what+" dropped: the exchange routes it to no queue", fields...)
}

// AddLosses fills in the letters that were dropped.
func (o *Outbox) AddLosses(d *info.Discards) {
	l := &o.losses
	d.Cycle, d.NoExchange, d.Unroutable = l.cycle.count, l.noExchange.count, l.unroutable.count
	d.Declined, d.Abandoned, d.Malformed = l.refused.count, l.abandoned.count, l.malformed.count
}
