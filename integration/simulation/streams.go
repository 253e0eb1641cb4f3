package simulation

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// streamReaders is how many clients read each stream.
const streamReaders = 3

// log is what the readers of a stream have seen, by offset. Nothing is ever removed from the streams of a history.
type log struct {
	mu       sync.Mutex
	messages []Message
	session  int
}

// readStream runs the readers of a stream. In the history they appear as one consumer, which gets each offset once.
func (s *clients) readStream(q *Queue, rng *rand.Rand) {
	seen := &log{session: s.h.session()}
	var readers sync.WaitGroup
	for range streamReaders {
		rng := fork(rng)
		readers.Go(func() { s.follow(q, seen, rng) })
	}
	readers.Wait()
}

// follow reads a stream through one connection after the other. It goes on where it was, or goes back.
func (s *clients) follow(q *Queue, seen *log, rng *rand.Rand) {
	var next int64
	s.retry(s.done, s.c, rng, func(ctx context.Context, conn *rabbit.Connection) {
		prefetch := 1 + rng.IntN(200)
		ch, err := conn.Channel()
		if err != nil || ch.Qos(prefetch, 0, false) != nil {
			return
		}
		if rng.IntN(3) == 0 {
			next = max(0, next-rng.Int64N(oneOf[int64](rng, 500, 500, 5000)))
		}
		in, err := ch.Consume(q.Name, "", false, false, false, false, rabbit.Table{"x-stream-offset": next})
		for open := err == nil; open; {
			var ds []rabbit.Delivery
			ds, open = gather(ctx, in, prefetch)
			if len(ds) > prefetch {
				s.h.complain("a reader of %s has %d deliveries, and wants %d", q.Name, len(ds), prefetch)
			}
			for i := range ds {
				if offset := ds[i].Headers["x-stream-offset"]; offset != next {
					s.h.complain("a reader of %s got offset %v in place of %d", q.Name, offset, next)
					return
				}
				s.sees(q, seen, next, &ds[i])
				next++
			}
			if s.ctx.Err() == nil && rng.IntN(50) == 0 {
				_ = sleep(ctx, upTo(rng, 5*time.Second))
			}
			if len(ds) > 0 && ds[len(ds)-1].Ack(true) != nil {
				return
			}
			if s.ctx.Err() == nil && rng.IntN(100) == 0 { // only a reader that goes back meets what has rotted
				return
			}
		}
	})
}

func (s *clients) sees(q *Queue, seen *log, offset int64, d *rabbit.Delivery) {
	seen.mu.Lock()
	defer seen.mu.Unlock()
	m := parseMessage(d.Body)
	if offset < int64(len(seen.messages)) {
		if before := seen.messages[offset]; m != before {
			s.h.complain("offset %d of %s was %s, and is %s now", offset, q.Name, before, m)
		}
		return
	}
	seen.messages = append(seen.messages, m)
	s.delivered(q, seen.session, d, 1, 1, 0)
	s.h.add(s.event(Acked, q, seen.session, d))
}
