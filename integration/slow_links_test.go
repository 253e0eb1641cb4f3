//go:build ci || soak

package integration

import (
	"context"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// overload is what TestSlowLinks asks of a cluster: more load than its links carry.
type overload struct {
	queues  int
	size    int // bytes of a body
	window  int // unconfirmed publishes of each publisher
	lasting time.Duration
}

// overloaded is one queue under an overload, with its publisher and its consumer.
type overloaded struct {
	name      string
	confirmed atomic.Int64
	delivered atomic.Int64
}

// slowLinks runs a cluster over links of 50 Mbit/s that are 20 ms long and lose 1 % of the packets. The masters of mirrored queues are on
// node 1, their publishers on node 2, their consumers on node 3. Nothing is lost or delivered twice, no node counts as down, memory stays
// within its limit, and each queue gets its share.
func slowLinks(t *testing.T, o overload) {
	const limit = 400 << 20
	cluster.MeasuresMemory(t)
	c, net := cluster.StartCut(t, 3, "vm_memory_high_watermark.absolute = "+strconv.Itoa(limit))
	c.Ctl(1, "set_policy", "all", "^slow", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	var queues []*overloaded
	for i := range o.queues {
		q := &overloaded{name: fmt.Sprint("slow", i)}
		harness.DeclareQueue(t, c, 1, q.name)
		queues = append(queues, q)
	}
	net.Far(50e6/8, 10*time.Millisecond, 0.01)
	before := [3]int{len(c.Log(1)), len(c.Log(2)), len(c.Log(3))}
	ctx, stop := context.WithTimeout(t.Context(), o.lasting)
	defer stop()
	var publishers, consumers sync.WaitGroup
	for _, q := range queues {
		deliveries, err := harness.ChannelOf(t, harness.Dial(t, c.URI(3))).Consume(q.name, "", false, false, false, false, nil)
		if err != nil {
			t.Fatal(err)
		}
		published := make(chan int64, 1)
		ch := harness.ChannelOf(t, harness.Dial(t, c.URI(2)))
		publishers.Go(func() { published <- q.publish(ctx, t, ch, o) })
		consumers.Go(func() { q.consume(t, deliveries, published) })
	}
	<-time.After(o.lasting / 3) // the first messages of all come at once
	share := make([]int64, len(queues))
	for i, q := range queues {
		share[i] = -q.confirmed.Load()
	}
	peak := 0
	for ctx.Err() == nil {
		for i := 1; i <= 3; i++ {
			peak = max(peak, c.ResidentMemory(i))
		}
		<-time.After(100 * time.Millisecond)
	}
	least, most, total := int64(1<<62), int64(0), int64(0)
	for i, q := range queues {
		share[i] += q.confirmed.Load()
		least, most, total = min(least, share[i]), max(most, share[i]), total+share[i]
	}
	publishers.Wait()
	consumers.Wait()
	t.Logf("%d messages of %d bytes in %v: from %d to %d for each of %d queues; at most %d MB resident", total, o.size, o.lasting*2/3, least, most, o.queues, peak>>20)
	if most > 2*least {
		t.Errorf("one queue got %d messages confirmed, another %d", least, most)
	}
	if peak > limit*5/4 {
		t.Errorf("resident memory reached %d MB with a limit of %d MB", peak>>20, limit>>20)
	}
	for i := 1; i <= 3; i++ {
		for _, bad := range []string{"peer link ended", "declared down", "paused", "taking it out of the view"} {
			if log := c.Log(i)[before[i-1]:]; strings.Contains(log, bad) {
				t.Errorf("log of %s has %q", c.Name(i), bad)
			}
		}
	}
}

// publish publishes without a pause until ctx ends, waits for all confirms, and returns how many messages there were.
func (q *overloaded) publish(ctx context.Context, t *testing.T, ch *amqp.Channel, o overload) (sent int64) {
	if err := ch.Confirm(false); err != nil {
		t.Errorf("%s: %v", q.name, err)
		return 0
	}
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, o.window))
	for under := 0; ctx.Err() == nil || under > 0; {
		if ctx.Err() == nil && under < o.window {
			body := make([]byte, o.size)
			sent++
			binary.BigEndian.PutUint64(body, uint64(sent))
			if err := ch.PublishWithContext(t.Context(), "", q.name, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}); err != nil {
				t.Errorf("%s: publish: %v", q.name, err)
				return sent
			}
			under++
			if under < o.window {
				continue
			}
		}
		select {
		case c, ok := <-confirms:
			if !ok || !c.Ack {
				t.Errorf("%s: a publish was refused, or the channel closed", q.name)
				return sent
			}
			under--
			q.confirmed.Add(1)
		case <-time.After(harness.Hang):
			t.Errorf("%s: no confirm for %v; %d are missing", q.name, harness.Hang, under)
			return sent
		}
	}
	return sent
}

// consume takes every message once and in order.
func (q *overloaded) consume(t *testing.T, deliveries <-chan amqp.Delivery, published <-chan int64) {
	total := int64(-1)
	for total != q.delivered.Load() {
		select {
		case d, ok := <-deliveries:
			if !ok {
				t.Errorf("%s: the consumer's channel closed", q.name)
				return
			}
			if n := int64(binary.BigEndian.Uint64(d.Body)); n != q.delivered.Add(1) || d.Redelivered {
				t.Errorf("%s: message %d came after %d, redelivered: %t", q.name, n, q.delivered.Load()-1, d.Redelivered)
				return
			}
			if err := d.Ack(false); err != nil {
				t.Errorf("%s: ack: %v", q.name, err)
			}
		case total = <-published:
		case <-time.After(harness.Hang):
			t.Errorf("%s: nothing for %v after %d of %d messages", q.name, harness.Hang, q.delivered.Load(), total)
			return
		}
	}
}
