package queueproxy

import (
	"sync"
	"time"

	"warren/dataplane/origin"
	"warren/dataplane/queue/deque"
)

const (
	// turnBytes is how much may be under way of the messages that fan out, and one more of any size.
	turnBytes = 64 << 20
	// longestTurn keeps queues that do not answer from stopping the others.
	longestTurn = 10 * time.Second
	// turnPoll is how often waiting proxies look for turns that have lasted too long, and for the end of a flood.
	turnPoll = 50 * time.Millisecond
)

// turns serves the proxies of a node in the order in which they have asked; see origin.Turns. Its lock comes after
// those of the proxies.
type turns struct {
	table *Table
	ended chan struct{} // has room for one

	mu             sync.Mutex
	running        map[origin.Turn]runningTurn
	bytes          int64
	oldest, newest origin.Turn // no turn before oldest is running
	line           deque.Deque[*turnTaker]
	called         *turnTaker // it has left the line, and is being resumed
	calling        bool       // a goroutine serves the line
}

type runningTurn struct {
	size  int64
	began time.Time
}

func newTurns(t *Table) *turns {
	return &turns{table: t, ended: make(chan struct{}, 1), running: map[origin.Turn]runningTurn{}, oldest: 1}
}

// turnTaker is one proxy's use of the turns.
type turnTaker struct {
	turns  *turns
	proxy  *Proxy
	inLine bool // guarded by turns.mu
}

// Take implements origin.Turns.
func (k *turnTaker) Take(size int64) origin.Turn {
	t := k.turns
	t.mu.Lock()
	defer t.mu.Unlock()
	if (t.line.Len() == 0 && t.called == nil || t.called == k) && t.hasRoom() {
		t.newest++
		t.running[t.newest] = runningTurn{size, time.Now()}
		t.bytes += size
		return t.newest
	}
	if !k.inLine {
		k.inLine = true
		t.line.Push(k)
	}
	if !t.calling {
		t.calling = true
		t.table.cfg.Go(t.serveLine)
	}
	return 0
}

// End implements origin.Turns.
func (k *turnTaker) End(turn origin.Turn) {
	t := k.turns
	t.mu.Lock()
	defer t.mu.Unlock()
	t.end(turn)
	select {
	case t.ended <- struct{}{}:
	default:
	}
}

// end passes over a turn that has ended already.
func (t *turns) end(turn origin.Turn) {
	t.bytes -= t.running[turn].size
	delete(t.running, turn)
}

func (t *turns) hasRoom() bool {
	for ; t.oldest <= t.newest; t.oldest++ {
		if r, ok := t.running[t.oldest]; ok && time.Since(r.began) < longestTurn {
			break
		}
		t.end(t.oldest)
	}
	// Transient messages are answered while they are still in memory.
	flood := t.table.cfg.Calm != nil && t.table.cfg.Calm() != nil
	return t.bytes < turnBytes && !flood
}

// serveLine ends when nobody waits.
func (t *turns) serveLine() {
	for t.table.ctx.Err() == nil {
		next, waiting := t.callNext()
		switch {
		case !waiting:
			return
		case next != nil:
			next.proxy.do((*origin.Attachment).Resume)
			continue
		}
		select {
		case <-t.ended:
		case <-time.After(turnPoll):
		case <-t.table.ctx.Done():
		}
	}
}

// callNext takes the first out of the line, if there is room for it.
func (t *turns) callNext() (next *turnTaker, waiting bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.called, t.calling = nil, t.line.Len() > 0
	if t.calling && t.hasRoom() {
		t.called = t.line.Pop()
		t.called.inLine = false
	}
	return t.called, t.calling
}
