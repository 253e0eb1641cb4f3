package adopt

import (
	"context"
	"slices"
	"time"

	"warren/dataplane/broker/bridge"
)

// A queue with x-expires has no consumers while it moves, and would take its messages with it. Warren lets no queue expire meanwhile.
// The old cluster cannot be told so: the mover keeps using its queues, and the account says if one has gone all the same.

// shortExpiry is the time that a mover may be away, if its node fails together with others.
const shortExpiry = 5 * time.Minute

func (q queue) expiresSoon() bool {
	millis, set := q.limit("expires")
	return set && int64(millis) < shortExpiry.Milliseconds()
}

// keep uses the queues that expire until ctx ends. It has a connection of its own, since an alarm blocks one that publishes.
func (j *job) keep(ctx context.Context, in side) {
	var conn *bridge.Connection
	for ok := true; ok; ok = pause(ctx, time.Second/2) {
		queues := names(j.ledger.queuesListed(), func(q queue) bool { return q.moves() && q.has("expires") })
		if conn != nil && conn.Err() != nil {
			conn.Close()
			conn = nil
		}
		if conn == nil && len(queues) > 0 {
			conn, _ = in.dial(ctx) // the move reports a cluster that is away
		}
		if conn != nil {
			_ = eachQueue(ctx, conn, queues, func(l *looker, name string) error { _, err := l.look(name); return err }) // a round reports it
		}
	}
	if conn != nil {
		conn.Close()
	}
}

// noteMissing enters into the account that the destination has lost queues with the messages that had arrived. t has just been aligned.
// A mover that has taken over knows only which queues were withheld.
func (l *Ledger) noteMissing(t topology, withheld []string) {
	_, whole := l.split()
	for _, q := range t.without(topology{Queues: t.there}).Queues {
		l.update(q.Name, func(t *tally) {
			if q.moves() && (t.moved > 0 || !whole && slices.Contains(withheld, q.Name)) {
				t.dropped, t.checked, t.threats = t.moved, t.moved, "deleted the queue during the move, or let it expire"
			}
		})
	}
}
