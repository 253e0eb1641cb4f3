package adopt

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"warren/dataplane/exchange/loss"
)

// This file checks that the messages of a move have arrived, by counting the queues at the destination. A messageMover moves the messages,
// and its ledger has a tally for each queue. In this file, held maps a queue's name to its length at the destination.

// arrivals is the part of a queue's tally that compares the messages moved with those that the destination holds.
type arrivals struct {
	shortfall       uint64   // moved, but absent from the destination at the last count
	missing         uint64   // the part of the shortfall that the source would have kept
	unverifiable    bool     // the length at the destination is unknown, or may include dead letters
	expiries        expiries // when the moved messages can expire
	sharded         bool     // the queue was behind a hash exchange, so it may have swapped messages with other queues
	arrivalsChecked uint64   // moved messages that were checked against the destination's limits; see checkArrivals
	lossySettings   string   // the destination's settings that can drop the queue's messages
	firstLength     uint64   // the length at the source when this worker began to consume
	readFromSource  load     // consumed from the source, including repeats
	outgrewLimit    bool     // duplicates or new messages have exceeded the length limit; see outgrowsLimit
}

// noteSharded remembers which of the queues are behind hash exchanges now.
func (c *messageMover) noteSharded(queues []string) {
	for _, name := range queues {
		if hashes, _ := c.shards.hashesOf(name); len(hashes) > 0 {
			c.ledger.update(name, func(t *tally) { t.sharded = true })
		}
	}
}

// recordShortfall counts the queues at the destination, and records in the ledger which hold fewer messages than were sent to them. A
// shortfall fails the move, unless the messages may have expired or met a limit, as they would have at the source. Queues behind hash
// exchanges are counted together.
func (c *messageMover) recordShortfall(ctx context.Context, queues []string) {
	alone := except(queues, func(name string) bool { t := c.ledger.tally(name); return t.sharded || t.moved == 0 })
	sharded := names(c.ledger.listedQueues(), func(q queue) bool { return c.ledger.tally(q.Name).sharded })
	held := c.countArrived(ctx, slices.Concat(alone, sharded))
	c.noteDeadLetters(held)
	for _, name := range alone {
		c.compareArrived(held, name)
		// URI.IsLocal is true if the destination is Warren.
		c.ledger.update(name, func(t *tally) { t.outgrewLimit = t.outgrowsLimit(held[name], c.to.URI.IsLocal) })
	}
	c.compareArrived(held, sharded...)
}

// noteDeadLetters marks a queue as unverifiable if dead letters from other queues could hide a shortfall in its length.
func (c *messageMover) noteDeadLetters(held map[string]uint64) {
	// Assume that every message that a queue lacks was dead-lettered, and predict how many of those dead letters each other queue can have
	// received.
	e := inventory{snapshot: snapshot{queues: c.ledger.listedQueues()}, topology: c.shards.topology}
	died := filterMap(e.queues, func(q queue) (loss.Arrival, bool) {
		moved := c.ledger.tally(q.Name).moved
		return q.deadLetterArrival(moved - min(moved, held[q.Name])), true
	})
	incoming := map[string]uint64{}
	for _, v := range e.predict(e.queues, died, func(_ queue, f *loss.Queue) { f.Expires = true }).Inflows {
		incoming[v.Queue.Name] = uint64(v.Messages)
	}
	for name, length := range held {
		letters := incoming[name]
		c.ledger.update(name, func(t *tally) { t.unverifiable = letters > 0 && length < t.moved+letters })
	}
}

// countArrived returns the lengths at the destination, of those queues that can be counted. A queue with consumers cannot, since they may
// have taken messages.
func (c *messageMover) countArrived(ctx context.Context, queues []string) map[string]uint64 {
	var mu sync.Mutex
	held := map[string]uint64{}
	_ = eachQueue(ctx, c.to, queues, func(l *queueInspector, name string) error { // the account reports queues that do not answer
		q, err := l.inspect(name)
		if err == nil && q.Consumers == 0 {
			mu.Lock()
			defer mu.Unlock()
			held[name] = uint64(q.Messages)
		}
		return err
	})
	return held
}

// compareArrived compares the messages moved for a group of queues with their lengths at the destination. A surplus in one queue makes up
// for a lack in another. The rest is each queue's shortfall, which counts as missing unless expiry or a length limit explains it.
func (c *messageMover) compareArrived(held map[string]uint64, together ...string) {
	var surplus uint64
	for _, name := range together {
		n, counted := held[name]
		if !counted {
			for _, sibling := range together {
				c.ledger.update(sibling, func(t *tally) { t.unverifiable = true })
			}
			return
		}
		surplus += n - min(n, c.ledger.tally(name).moved)
	}
	for _, name := range together {
		c.ledger.update(name, func(t *tally) {
			lacks := t.moved - min(t.moved, held[name])
			elsewhere := min(lacks, surplus)
			t.shortfall, surplus = lacks-elsewhere, surplus-elsewhere
			uncounted := t.Type == quorum && held[name] == 0 && !c.to.URI.IsLocal // RabbitMQ reports 0 while the leader is down
			expired := t.expiries.due()
			missing := t.shortfall - min(t.shortfall, expired)
			exact := !t.unverifiable && expired == 0 // only an exact count may lower an earlier one
			if !t.lengthLimitExplains(held[name]+expired) && !uncounted && (exact || missing > t.missing) {
				t.missing = missing
			}
		})
	}
}

// lengthLimitExplains reports whether a length limit can explain that the queue has kept only the given number of messages. Such a queue must be full,
// but for a limit in bytes that is known only roughly.
func (t *tally) lengthLimitExplains(kept uint64) bool {
	return t.wouldDrop(2*t.moved) && (t.has("max-length-bytes") || t.wouldDrop(kept+1))
}

// unlimitedTTL is a time to live, in milliseconds, that is longer than any move.
const unlimitedTTL = math.MaxInt32

// expiries count messages by the Unix second from which they can expire. The ledger's lock guards them, also in a copy of a tally.
type expiries map[int64]uint64

// with counts one more message with this time to live, and returns the map. Distant times are rounded down by up to a tenth of the time to
// live, so that the map stays small.
func (e expiries) with(timeToLive time.Duration) expiries {
	if e == nil {
		e = expiries{}
	}
	grain := time.Second
	for grain*100 <= timeToLive {
		grain *= 10
	}
	e[time.Now().Add(timeToLive).Truncate(grain).Unix()]++
	return e
}

// due returns how many messages can have expired by now, allowing for a clock that is a little ahead.
func (e expiries) due() (n uint64) {
	now := time.Now().Unix()
	for at, count := range e {
		if at <= now+1 {
			n += count
		}
	}
	return n
}
