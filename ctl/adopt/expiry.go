package adopt

import (
	"context"
	"fmt"
	"slices"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/retry"
)

// A queue with x-expires has no consumers while it moves, so it could expire and lose its messages. Warren suspends expiry during a move.
// The old cluster cannot do that, so the mover keeps using its queues, and the operator's account reports a queue that has expired
// nevertheless.

const (
	// moverAbsence is how long a mover may be away, if its node fails together with others.
	moverAbsence = 5 * time.Minute
	// longestMove is the duration assumed for a move when the expiry of RabbitMQ's quorum queues is judged. Only a get or a consumer renews
	// such a queue, and both would take messages.
	longestMove = 24 * time.Hour
)

// expiresWithin reports whether a queue that moves has an x-expires below d.
func (q queue) expiresWithin(d time.Duration) bool {
	millis, set := q.limit("expires")
	return set && q.isMovable() && int64(millis) < d.Milliseconds()
}

// expiryFindings adds the findings about queues and messages that can expire during a move. ahead names the queues that are copied before
// the cutover.
func (e inventory) expiryFindings(add func(risk, text string, about []string), s shards, ahead []string) {
	add("limits", "consumers hold messages of these queues beyond their time to live, which are dropped when they reconnect; let them "+
		"finish, or route the dead letters to a queue with room", e.overdueLosses())
	add("limits", "messages of these queues are older than their message-ttl policy, and would get that time to live by moving; "+
		"consume them, or remove the policy", filterMap(e.queues, func(q queue) (string, bool) {
		return fmt.Sprintf("%s (%d)", q.Name, q.predatesTTL), q.isMovable() && q.predatesTTL > 0
	}))
	add("limits", "a hash exchange can give these queues the messages of others that keep them longer or safer; let those get empty first",
		s.weakerSiblings(e.queues))
	// e.back is set on the way back, from Warren to RabbitMQ.
	add("limits", "RabbitMQ lets these queues expire with what has arrived if Warren fails during the move; let them get empty first",
		names(e.queues, func(q queue) bool { return e.back && q.expiresWithin(moverAbsence) && slices.Contains(ahead, q.Name) }))
	add("limits", "RabbitMQ lets these quorum queues expire with their messages if the move takes longer than their expires",
		names(e.queues, func(q queue) bool { return q.Type == quorum && q.expiresWithin(longestMove) }))
}

// keepQueuesAlive declares queues with x-expires passively until ctx ends, so that they do not expire. During a move it renews the old cluster's
// queues, and otherwise the queues whose messages have yet to be moved. It uses its own connection, because a resource alarm blocks a
// connection that publishes.
func (j *job) keepQueuesAlive(ctx context.Context, r record) {
	_, in := j.sides(r)
	// MayBeSplit means that a move is under way, so that messages may be in both clusters.
	if r.MayBeSplit() {
		in = j.old(r)
	}
	var conn *bridge.Connection
	for ok := true; ok; ok = retry.Sleep(ctx, time.Second/2) {
		queues := j.ledger.dueForRenewal(r.MayBeSplit())
		if conn != nil && (conn.Err() != nil || len(queues) == 0) {
			conn.Close()
			conn = nil
		}
		if conn == nil && len(queues) > 0 {
			conn, _ = in.dial(ctx) // the move itself reports an unreachable cluster
		}
		if conn == nil {
			continue
		}
		_ = eachQueue(ctx, conn, queues, func(l *queueInspector, name string) error { // the mover's next round reports failures
			_, err := l.inspect(name)
			if err == nil || amqpclient.HasReplyCode(err, door.NotFound) {
				j.ledger.update(name, func(t *tally) { t.used = time.Now() })
			}
			return err
		})
	}
	if conn != nil {
		conn.Close()
	}
}

// dueForRenewal names the queues with x-expires that have not been renewed for a tenth of that time. Without emptyToo, it names only queues
// with messages.
func (l *Ledger) dueForRenewal(emptyToo bool) (due []string) {
	l.locked(func() {
		for name, t := range l.queues {
			millis, expires := t.limit("expires")
			holds := t.left > 0 || (t.found == 0 && t.Messages > 0) // until the move has found messages, the last listing counts
			if expires && t.isMovable() && (emptyToo || holds) && time.Since(t.used).Milliseconds() >= int64(millis)/10 {
				due = append(due, name)
			}
		}
	})
	return due
}

// noteMissing records in the ledger the queues that have vanished with their messages during the move: withheld ones that
// the source no longer has, and ones that the destination lacked when t was aligned. A mover that has taken over knows only
// which queues were withheld.
func (l *Ledger) noteMissing(t topology, withheld []string) {
	has := t.objects()
	for _, name := range except(withheld, func(name string) bool { return has[object{kindQueue, name}] }) {
		l.update(name, func(t *tally) { t.expired = t.expired || t.has("expires") })
	}
	// whole is false if another node began the move, so that this ledger may not know of all moved messages. t.destinationQueues are the
	// queues that the destination had when t was aligned with it.
	_, whole := l.partlyMoved()
	for _, q := range t.without(topology{Queues: t.destinationQueues}).Queues {
		l.update(q.Name, func(t *tally) {
			if q.isMovable() && (t.moved > 0 || !whole && slices.Contains(withheld, q.Name)) {
				t.missing, t.arrivalsChecked, t.lossySettings = t.moved, t.moved,
					"deleted the queue during the move, or let it expire"
			}
		})
	}
}
