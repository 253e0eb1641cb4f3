package simulation

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/queues/flowlimits"
)

// In a history of sharing, a bulk sender keeps a queue's ring full over narrow links, with publishes or with dead letters. The other
// nodes publish small messages meanwhile. Nobody may starve: each of those is confirmed within sharingTurns turns of the bulk sender,
// beside what is already in the ring and on the links.

const (
	sharingTurns  = 4
	sharingWindow = 100 << 10 // of the ring
	bulkMessages  = 150
)

func playSharing(t *testing.T, sc *Scenario) {
	rng := seeded(sc.Seed)
	size, bandwidth, letters := oneOf(rng, 20<<10, 50<<10), oneOf(rng, 1e6, 3e6), sc.Seed%2 == 0
	var limits flowlimits.Limits
	limits.Ring.Window = sharingWindow
	c := New(t, Options{
		Seed: sc.Seed, Nodes: 3, Path: Path{Latency: time.Millisecond}, Disk: Speed{Sync: time.Millisecond}, DiskSize: 128 << 20, Flow: limits,
		Configure: func(c *config.Config) { c.DiskFree = config.Limit{Absolute: 1} },
	})
	c.Note(fmt.Sprintf("messages of %d bytes meet links of %.0f bytes a second; as dead letters: %t", size, bandwidth, letters))
	for _, n := range c.Nodes {
		n.Start()
	}
	master := oneOf(rng, c.Nodes...)
	bulk := master.channel()
	insist(master, admin.SetPolicy, policyOf("q", plainAll))
	declareQueue(t, bulk, "q", nil)
	declareQueue(t, bulk, "source", rabbit.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q"})
	master.sees("q", "has its mirrors", func(q info.Queue) bool { return len(q.InSync) == 2 })
	deliveries, err := bulk.Consume("q", "", true, false, false, false, nil)
	must(t, err)
	c.paths(func(string, string) bool { return true }, func(p *Path, _ bool) { p.Bandwidth = bandwidth })

	var taken atomic.Int64 // of the bulk messages
	var small sync.WaitGroup
	ctx, done := context.WithCancel(t.Context())
	defer done()
	most := int64(3*sharingWindow/size + sharingTurns*(1+(32<<10)/size))
	for _, n := range c.Nodes {
		if n == master && !letters { // the publishers of one node are one sender
			continue
		}
		ch := n.channel()
		small.Go(func() {
			for ctx.Err() == nil {
				before := taken.Load()
				confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, rabbit.Publishing{Body: []byte("small")})
				if err != nil || !confirm.Wait() {
					t.Errorf("a small publish on %s has failed: %v", n.Name(), err)
					return
				}
				if passed := taken.Load() - before; passed > most {
					t.Errorf("a publisher on %s has waited while %d bulk messages were taken; %d are allowed", n.Name(), passed, most)
				}
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	target := map[bool]string{false: "q", true: "source"}[letters]
	for range bulkMessages {
		must(t, bulk.Publish("", target, false, false, rabbit.Publishing{Body: make([]byte, size)}))
	}
	for taken.Load() < bulkMessages {
		if len(nextDelivery(t, deliveries).Body) == size {
			taken.Add(1)
		}
	}
	done()
	small.Wait()
}
