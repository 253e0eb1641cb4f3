package amqpclient

import (
	"context"
	"sync"
	"time"

	"warren/dataplane/base/memory"
)

const (
	// turnInterval is how long a message that is in memory beyond the budget keeps the next such message waiting.
	turnInterval = 5 * time.Second
	// maxTurns is how many messages may be in memory beyond the budget, if each has been there for turnInterval.
	maxTurns = 2
	// maxYield is how long a message that its destination has refused lets other messages take their turns first.
	maxYield = 30 * time.Second
	// maxAskDelay is how long a source broker that has not answered delays the next caller of AwaitFetchTurn.
	maxAskDelay = time.Second
)

// Budget is the memory that all windows of a node share; a Window bounds the deliveries of one channel. A window polls for room and never
// blocks in the pool, because the connection's reader must be able to go on when a call begins: the call's answer arrives behind the
// waiting delivery. A message that finds no room goes to the spool on disk, or takes a turn: the permission to be in memory beyond the
// limit, which only few messages have at a time.
type Budget struct {
	*memory.Pool
	// Short, if not nil, reports whether the node has a memory alarm. Windows then accept nothing from other brokers.
	Short func() bool
	// Spool, if not nil, stores the bodies for which the budget has no room.
	Spool Spool

	mu         sync.Mutex
	turns      map[any]time.Time // when each turn began, by its holder: a *Window or a *SpooledBody
	lastDenied time.Time         // when a message that does not yield was last denied a turn
	asking     chan struct{}     // holds a token during AwaitFetchTurn
}

// takeTurn reports whether holder may keep a message in memory although the budget has no room, and if so begins its turn. Such messages go
// one after the other, because each costs several times its size while it is transferred. yields is set for a message that its destination
// has refused before: its turn is denied while other messages are waiting for one.
func (b *Budget) takeTurn(holder any, yields bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	// A waiting message asks again every WindowPollInterval, so a denial within the last few such intervals shows that one still waits.
	free := len(b.turns) < maxTurns && (!yields || time.Since(b.lastDenied) > 3*WindowPollInterval)
	for _, began := range b.turns {
		free = free && time.Since(began) >= turnInterval
	}
	if !free {
		if !yields {
			b.lastDenied = time.Now()
		}
		return false
	}
	if b.turns == nil {
		b.turns = map[any]time.Time{}
	}
	b.turns[holder] = time.Now()
	return true
}

// endTurn ends the turn of holder, if it has one.
func (b *Budget) endTurn(holder any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.turns, holder)
}

// AwaitFetchTurn waits until the caller may request a message of unknown size from a source broker. The caller calls answered when the message has
// arrived. Such a message takes memory before any window can count it, so shovels and links that start together ask one after the other.
// Each delays the next for maxAskDelay at most. b may be nil.
func (b *Budget) AwaitFetchTurn(ctx context.Context) (answered func()) {
	if b == nil {
		return func() {}
	}
	b.mu.Lock()
	if b.asking == nil {
		b.asking = make(chan struct{}, 1)
	}
	b.mu.Unlock()
	select {
	case b.asking <- struct{}{}:
	case <-ctx.Done():
		return func() {}
	}
	next := sync.OnceFunc(func() { <-b.asking })
	late := time.AfterFunc(maxAskDelay, next)
	return func() {
		late.Stop()
		next()
	}
}

// Budget returns the memory budget of the connection's windows, or nil if there is none.
func (c *Conn) Budget() *Budget { return c.budget }

// IsLocal reports whether the broker is this node.
func (c *Conn) IsLocal() bool { return c.local }
