package outbound

import (
	"context"
	"sync"
	"time"

	"warren/dataplane/memory"
)

const (
	// longestTurn is for how long a message beyond the budget keeps the next such message waiting, if it is stuck.
	longestTurn = 5 * time.Second
	// maxTurns is how many such messages may be in memory when all of them are stuck.
	maxTurns = 2
	// longestYield is for how long a message that was refused lets others have their turns first.
	longestYield = 30 * time.Second
	// longestAsk is for how long a source that has not answered keeps the next one from being asked.
	longestAsk = time.Second
)

// Budget is how the windows of a node share their pool. They do not wait in its line, because an answer may lie behind
// the message that would wait: what finds no room goes to the spool, or takes a turn beyond the limit.
type Budget struct {
	*memory.Pool
	// Short, if not nil, reports whether the node has a memory alarm. Windows then take nothing from other brokers.
	Short func() bool
	// Spool, if not nil, takes the bodies for which the budget has no room.
	Spool Spool

	mu     sync.Mutex
	turns  map[any]time.Time // since when a message beyond the limit is in memory, by its holder
	wanted time.Time         // when a message that nobody has refused last waited for a turn
	asking chan struct{}     // holds a token during Ask
}

// takeTurn reports whether a message for which the budget has no room may be in memory now. Such messages go one after
// the other, since each costs several times its size while it moves. yields: other messages that wait go first.
func (b *Budget) takeTurn(holder any, yields bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	free := len(b.turns) < maxTurns && (!yields || time.Since(b.wanted) > 3*LookAgain)
	for _, began := range b.turns {
		free = free && time.Since(began) >= longestTurn
	}
	if !free {
		if !yields {
			b.wanted = time.Now()
		}
		return false
	}
	if b.turns == nil {
		b.turns = map[any]time.Time{}
	}
	b.turns[holder] = time.Now()
	return true
}

func (b *Budget) endTurn(holder any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.turns, holder)
}

// Ask waits until a source may be asked for a message of unknown size, and the caller calls the result when that has
// come. The memory for it is taken before any window can count it, so jobs that start together ask one after the other.
// The budget may be nil.
func (b *Budget) Ask(ctx context.Context) (answered func()) {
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
	late := time.AfterFunc(longestAsk, next)
	return func() {
		late.Stop()
		next()
	}
}

// Budget is what the connection's windows share with others; nil if there is none.
func (c *Conn) Budget() *Budget { return c.budget }

// Local reports whether the broker is this node.
func (c *Conn) Local() bool { return c.local }
