package simulation

import (
	"context"
	"math"
	"math/rand/v2"
	"net"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// Ordinary clients are less careful than a test would be. Most libraries set no prefetch and use no confirms unless they are
// told to, and a worker that is busy reads nothing from its socket.

// largePrefetch is above any backlog of a history.
const largePrefetch = 5000

// ordinaryPrefetch is none, a large one or a small one.
func ordinaryPrefetch(rng *rand.Rand) int {
	return oneOf(rng, 0, 0, largePrefetch, 1+rng.IntN(mostPrefetch))
}

// mostHeld is how many deliveries a consumer with that prefetch may hold.
func mostHeld(prefetch int) int {
	if prefetch == 0 {
		return math.MaxInt32
	}
	return prefetch
}

// longestBurst is the most messages that a publisher sends before it waits for their confirms.
const longestBurst = 44

// ordinaryBatch is how many messages a publisher sends before it waits for their confirms. Some batches are bursts that fill
// small windows.
func ordinaryBatch(rng *rand.Rand) int {
	if rng.IntN(25) == 0 {
		return 15 + rng.IntN(longestBurst-14)
	}
	return 1 + rng.IntN(5)
}

// busySocketBuffer is how many bytes the socket of a busy client takes. It is small so that a few messages fill it.
const busySocketBuffer = 4 << 10

// stopReading has a client read nothing from its socket for a time, or until ctx ends.
func (c *Cluster) stopReading(ctx context.Context, client *rabbit.Connection, span time.Duration) {
	if in := c.client.incoming(client.LocalAddr()); in != nil {
		in.stopReader(true)
		defer in.stopReader(false)
	}
	_ = sleep(ctx, span)
}

// incoming finds the pipe from which the process reads at a local address; nil if that connection has ended.
func (p *process) incoming(local net.Addr) *pipe {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		if c.local.String() == local.String() {
			return c.in
		}
	}
	return nil
}

func (p *pipe) stopReader(stopped bool) {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	p.readerStopped = stopped
	wake(p.ready)
	wake(p.room)
}

// consumeAutomatically is consume for a queue whose consumer uses automatic acknowledgement.
func (s *clients) consumeAutomatically(q *Queue, rng *rand.Rand) {
	s.retry(s.done, s.c, rng, func(ctx context.Context, conn *rabbit.Connection) {
		session := s.h.session()
		defer func() { s.h.add(Event{Kind: Lost, Session: session, Queue: q.Name}) }()
		ch, err := conn.Channel()
		if err != nil {
			return
		}
		in, err := ch.Consume(q.Name, "", true, false, false, false, nil)
		for open := err == nil; open; {
			var ds []rabbit.Delivery
			ds, open = gather(ctx, in, mostHeld(0))
			for i := range ds {
				s.delivered(q, session, &ds[i], 1, 1, 0)
				s.h.add(s.event(AutoAcked, q, session, &ds[i]))
			}
			if s.ctx.Err() == nil && rng.IntN(3) == 0 {
				s.c.stopReading(ctx, conn, upTo(rng, time.Second))
			}
		}
	})
}

// closedWith541 complains if the broker has ended a connection with INTERNAL_ERROR, for which no fault is an excuse.
func (h *History) closedWith541(why *rabbit.Error) {
	if why != nil && why.Server && why.Code == rabbit.InternalError {
		h.complain("a client was closed with an internal error: %v", why)
	}
}
