package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	amqp "github.com/rabbitmq/amqp091-go"
)

// mostHeld is with how many queues whose messages are held no further one is begun: each has a window in memory.
const mostHeld = 4 * lanes

var errConsumers = errors.New("it still has consumers in the source cluster: point them to Warren")

// round moves what the queues hold now, and returns how many messages it found. While a destination refuses messages, the round holds them,
// and passes over the other queues again and again.
func (c *carrier) round(ctx context.Context, queues []string) (int64, error) {
	r := &round{carrier: c, held: map[string]error{}}
	defer r.moves.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for again := false; ; again = true {
		r.partial.Store(false)
		err := eachQueue(ctx, c.from, queues, func(q amqp.Queue) error { return r.visit(ctx, q) })
		why := r.refusal()
		if why == nil && !r.partial.Load() {
			if again {
				c.refused(nil)
			}
			return r.found.Load(), err
		}
		if why != nil && (c.from.IsClosed() || !c.refused(why)) || !pause(ctx, rest/2) {
			return r.found.Load(), cmp.Or(err, why, ctx.Err())
		}
	}
}

type round struct {
	*carrier
	moves   sync.WaitGroup
	found   atomic.Int64
	partial atomic.Bool // this pass has not seen the end of each queue's move

	mu   sync.Mutex
	held map[string]error // the last refusal of each queue whose move has had one, and goes on
}

// visit moves a queue's messages. After a refusal that goes on in the background.
func (r *round) visit(ctx context.Context, q amqp.Queue) error {
	r.mu.Lock()
	busy := r.held[q.Name] != nil || len(r.held) >= mostHeld
	r.mu.Unlock()
	if busy {
		r.partial.Store(true)
		return nil
	}
	// A consumer may hold older messages than the ready ones. So does the mover of a node that has died, until the source has noticed.
	if q.Consumers > 0 {
		return errConsumers
	}
	if r.found.Add(int64(q.Messages)); q.Messages == 0 {
		return nil
	}
	first := make(chan error, 2)
	leave := sync.OnceFunc(func() { r.partial.Store(true); first <- nil })
	r.moves.Go(func() {
		first <- r.carry(ctx, q, func(why error) {
			if why != nil {
				r.mu.Lock()
				defer r.mu.Unlock()
				r.held[q.Name] = why
				leave()
			}
		})
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.held, q.Name)
	})
	return <-first
}

// refusal is that of the first queue whose messages are held; nil if there is none.
func (r *round) refusal() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.held) == 0 {
		return nil
	}
	name := slices.Min(slices.Collect(maps.Keys(r.held)))
	return fmt.Errorf("queue '%s': %w", name, r.held[name])
}
