package simulation

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// pace says how busy clients are. Messages cost processor time, and teach the most when they are under way as something breaks: so clients
// rush around each fault and do little in between.
type pace struct {
	mu    sync.Mutex
	until time.Time     // the end of the last rush
	next  chan struct{} // closed when the next one begins
}

// rush wakes the clients and has them hurry for a time.
func (p *pace) rush(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.until = time.Now().Add(d)
	if p.next != nil {
		close(p.next)
		p.next = nil
	}
}

// rest waits between two steps of a client: the longer ago the last rush was, the longer. The error is ctx's.
func (p *pace) rest(ctx context.Context, rng *rand.Rand) error {
	p.mu.Lock()
	if p.next == nil {
		p.next = make(chan struct{})
	}
	calm, next := time.Since(p.until), p.next
	p.mu.Unlock()
	if calm >= 0 {
		select {
		case <-time.After(upTo(rng, 2*time.Second+calm/4)):
		case <-next:
		case <-ctx.Done():
		}
	}
	return sleep(ctx, upTo(rng, 8*time.Millisecond))
}

func upTo(rng *rand.Rand, most time.Duration) time.Duration {
	return time.Duration(rng.Int64N(int64(most)))
}

func oneOf[T any](rng *rand.Rand, all ...T) T { return all[rng.IntN(len(all))] }

// fork makes a source of its own for another goroutine.
func fork(rng *rand.Rand) *rand.Rand { return rand.New(rand.NewPCG(rng.Uint64(), 2)) }
