//go:build ci

package integration

import (
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestDeafConsumers floods a queue with large transient messages while its consumers do not read: the node stays within its memory
// limit, accepts every message, and serves consumers that read, on this queue and on another.
func TestDeafConsumers(t *testing.T) {
	const limit, publishers, each, size = 120 << 20, 4, 150, 256 << 10
	cluster.MeasuresMemory(t)
	c := cluster.StartConfigured(t, 1, "vm_memory_high_watermark.absolute = "+strconv.Itoa(limit))
	harness.DeclareQueue(t, c, 1, "flood")
	harness.DeclareQueue(t, c, 1, "calm")
	for i := range 4 {
		harness.DeafConsumer(t, c.URI(1), "flood", i%2 == 0)
	}
	var peak atomic.Int64
	look := func() { peak.Store(max(peak.Load(), int64(c.ResidentMemory(1)))) }
	var flood sync.WaitGroup
	body := make([]byte, size)
	for range publishers {
		conn := harness.Dial(t, c.URI(1))
		ch := harness.ChannelOf(t, conn)
		if err := ch.Confirm(false); err != nil {
			t.Fatal(err)
		}
		flood.Go(func() {
			for i := range each {
				confirmed, err := ch.PublishWithDeferredConfirm("", "flood", false, false, amqp.Publishing{DeliveryMode: amqp.Transient, Body: body})
				if err != nil {
					t.Errorf("publish: %v", err)
					return
				}
				if i%50 == 49 {
					look()
				}
				if i == each-1 {
					harness.AwaitConfirm(t, confirmed)
				}
			}
		})
	}
	flood.Wait()
	look()
	if got := int(peak.Load()); got > limit*5/4 {
		t.Errorf("resident memory reached %d MB with a limit of %d MB", got>>20, limit>>20)
	}
	t.Logf("peak of resident memory: %d MB, with %d MB of bodies", peak.Load()>>20, publishers*each*size>>20)

	p := harness.NewPublisher("p1")
	p.Run(c.URI(1), "calm", 100)
	if p.Err != nil {
		t.Fatal(p.Err)
	}
	harness.Drain(t, c.URI(1), "calm", map[string]map[int]bool{"p1": p.Confirmed}, harness.Hang)
	began := time.Now()
	reader := harness.ChannelOf(t, harness.Dial(t, c.URI(1)))
	if err := reader.Qos(10, 0, false); err != nil {
		t.Fatal(err)
	}
	deliveries, err := reader.Consume("flood", "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	// A consumer that does not read holds no more than its window and the sockets' buffers.
	for range publishers*each - 4*64 {
		if err := next(t, deliveries, "a delivery to the one that reads").Ack(false); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("the one that reads took %v", time.Since(began))
}
