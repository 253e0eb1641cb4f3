package deadletter

import (
	"errors"
	"time"

	"warren/dataplane/exchange"
	"warren/dataplane/info"
)

// warnInterval is how long the log keeps quiet about further losses of one kind from one queue.
const warnInterval = time.Minute

// loss counts the dead letters of a queue that are dropped for one reason.
type loss struct {
	count  uint64
	warned time.Time
}

type losses struct{ cycle, noExchange, unroutable loss }

// lose counts a letter that is dropped, and logs it unless that was done a moment ago.
func (o *Outbox) lose(l *loss, now time.Time, text string, fields ...any) {
	if o.to.Keep { // it waits for a route
		return
	}
	l.count++
	if now.Sub(l.warned) >= warnInterval {
		l.warned = now
		o.log.Warn(text, append(fields, "count", l.count)...)
	}
}

// loseUnrouted counts a letter for which the exchange has found no queue; err is the routing's.
func (o *Outbox) loseUnrouted(now time.Time, name, key string, err error) {
	if unknown := (*exchange.UnknownExchangeError)(nil); errors.As(err, &unknown) {
		o.lose(&o.losses.noExchange, now, "dead letter dropped: the dead letter exchange does not exist", "exchange", name)
		return
	}
	fields := []any{"exchange", name, "routing_key", key}
	if err != nil {
		fields = append(fields, "error", err)
	}
	o.lose(&o.losses.unroutable, now, "dead letter dropped: the exchange routes it to no queue", fields...)
}

// AddLosses fills in the letters that were dropped.
func (o *Outbox) AddLosses(d *info.Discards) {
	d.Cycle, d.NoExchange, d.Unroutable = o.losses.cycle.count, o.losses.noExchange.count, o.losses.unroutable.count
}
