package harness

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
)

const movingPublishers = 3

// MovingLoad is an application that runs while its broker moves: publishers of numbers to the exchange "shop", and a consumer for each queue.
// All reconnect, and publishers repeat what was not confirmed.
type MovingLoad struct {
	T   *testing.T
	ctx context.Context
	all sync.WaitGroup

	mu        sync.Mutex
	uris      []string
	open      map[*amqp.Connection]bool
	confirmed [movingPublishers]int
	last      [movingPublishers]time.Time
	longest   time.Duration // without a confirm
	seen      map[string]*[movingPublishers]int
	again     int
	silence   map[string]time.Duration // by queue, the longest time without a delivery
}

func startMovingLoad(t *testing.T, uris []string) *MovingLoad {
	ctx, cancel := context.WithCancel(context.Background())
	l := &MovingLoad{T: t, ctx: ctx, uris: uris, open: map[*amqp.Connection]bool{}, seen: map[string]*[movingPublishers]int{}}
	l.silence = map[string]time.Duration{}
	t.Cleanup(func() { cancel(); l.all.Wait() })
	for p := range movingPublishers {
		l.client(func(ch *amqp.Channel) { l.publish(ch, p) })
	}
	return l
}

func (l *MovingLoad) Locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *MovingLoad) client(work func(*amqp.Channel)) {
	l.all.Go(func() {
		for ; l.ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			var uri string
			l.Locked(func() { uri = l.uris[rand.IntN(len(l.uris))] })
			conn, err := amqp.Dial(uri)
			if err != nil {
				continue
			}
			l.Locked(func() { l.open[conn] = true })
			stop := context.AfterFunc(l.ctx, func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) })
			if ch, err := conn.Channel(); err == nil {
				work(ch)
			}
			stop()
			_ = conn.Close()
			l.Locked(func() { delete(l.open, conn) })
		}
	})
}

// Point restarts the clients, which are all connected, with other addresses.
func (l *MovingLoad) Point(uris []string) {
	l.Locked(func() {
		l.uris = uris
		for conn := range l.open {
			l.all.Go(func() { _ = conn.Close() })
		}
	})
}

// publish sends five messages every 25 ms.
func (l *MovingLoad) publish(ch *amqp.Channel, p int) {
	if ch.Confirm(false) != nil {
		return
	}
	for range time.Tick(25 * time.Millisecond) {
		var batch []*amqp.DeferredConfirmation
		for i := range 5 {
			m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Append(nil, p, l.confirmed[p]+i+1)}
			d, err := ch.PublishWithDeferredConfirm("shop", "order.new", false, false, m)
			if err != nil {
				return
			}
			batch = append(batch, d)
		}
		for _, d := range batch {
			if ok, _ := d.WaitContext(l.ctx); !ok {
				return
			}
			l.Locked(func() {
				l.confirmed[p]++
				if l.confirmed[p] > 1 {
					l.longest = max(l.longest, time.Since(l.last[p]))
				}
				l.last[p] = time.Now()
			})
		}
	}
}

// consume checks that each number first comes right after the one before it. While slow says so, it falls behind.
func (l *MovingLoad) consume(queue string, slow func() bool) {
	seen, last := new([movingPublishers]int), time.Now()
	l.Locked(func() { l.seen[queue] = seen })
	l.client(func(ch *amqp.Channel) {
		_ = ch.Qos(10, 0, false) // then Consume fails, too
		deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
		if err != nil {
			return
		}
		for d := range deliveries {
			var p, n int
			if _, err := fmt.Sscan(string(d.Body), &p, &n); err == nil { // others are ballast
				l.Locked(func() {
					if n > seen[p]+1 || d.RoutingKey != "order.new" || d.Exchange != "shop" && d.Headers["x-original-exchange"] != "shop" {
						l.T.Errorf("queue %s, publisher %d: %d after %d, from %q with key %q", queue, p, n, seen[p], d.Exchange, d.RoutingKey)
					}
					if n <= seen[p] {
						l.again++
					}
					seen[p] = max(seen[p], n)
					l.silence[queue], last = max(l.silence[queue], time.Since(last)), time.Now()
				})
			}
			if slow() {
				time.Sleep(50 * time.Millisecond)
			}
			_ = d.Ack(false) // or it comes again
		}
	})
}

// Flows waits until the consumers of queues have all that is confirmed now, and more. It returns the longest time without a confirm since the
// last call.
func (l *MovingLoad) Flows(after string, queues ...string) (longest time.Duration) {
	l.T.Helper()
	var before [movingPublishers]int
	l.Locked(func() { before = l.confirmed })
	cluster.Eventually(l.T, 3*Hang, "messages flow after "+after, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		for p, n := range before {
			for _, q := range queues {
				if l.confirmed[p] < n+10 || l.seen[q][p] < n+10 {
					return false
				}
			}
		}
		longest, l.longest = l.longest, 0
		l.T.Logf("%s: longest time without a confirm %v; so far confirmed %v, delivered again %d", after, longest.Round(time.Millisecond), l.confirmed, l.again)
		return true
	})
	return longest
}

// Starved returns the longest time for which the consumer of a queue has got nothing since the last call.
func (l *MovingLoad) Starved(queue string) (longest time.Duration) {
	l.Locked(func() { longest, l.silence[queue] = l.silence[queue], 0 })
	return longest
}
