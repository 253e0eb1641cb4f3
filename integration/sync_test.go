package integration

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
)

// takeReady takes all ready messages from a queue through node i, in order, and acknowledges the first ack of them.
func takeReady(t *testing.T, c *cluster.Cluster, i int, queue string, ack int) (bodies []string) {
	t.Helper()
	conn, ch := dialChannel(t, c, i)
	defer conn.Close()
	for {
		d, ok, err := ch.Get(queue, false)
		if err != nil {
			t.Fatal(err)
		}
		if !ok || len(bodies) == ack && ack > 0 {
			return bodies
		}
		bodies = append(bodies, string(d.Body))
		if ack == 0 || len(bodies) <= ack {
			if err := d.Ack(false); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// publishBodies publishes persistent messages and waits until all are confirmed.
func publishBodies(t *testing.T, c *cluster.Cluster, i int, queue string, first, last, size int) {
	t.Helper()
	conn, ch := dialChannel(t, c, i)
	defer conn.Close()
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	var last1 *amqp.DeferredConfirmation
	for k := first; k <= last; k++ {
		body := fmt.Appendf(make([]byte, 0, size), "%06d", k)
		d, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body[:max(6, size)]})
		if err != nil {
			t.Fatal(err)
		}
		last1 = d
	}
	if ok, err := last1.WaitContext(t.Context()); err != nil || !ok {
		t.Fatalf("publishes to %s: confirmed %v, %v", queue, ok, err)
	}
}

// numbers are what a queue must hold, of bodies made by publishBodies.
func numbers(first, last int) (want []string) {
	for k := first; k <= last; k++ {
		want = append(want, fmt.Sprintf("%06d", k))
	}
	return want
}

func clipped(bodies []string) []string {
	for i := range bodies {
		bodies[i] = bodies[i][:min(6, len(bodies[i]))]
	}
	return bodies
}

// bytesSent is what the logs say that synchronisations of a queue have sent.
func bytesSent(c *cluster.Cluster, queue string) (sum int) {
	for i := 1; i <= c.Nodes; i++ {
		for line := range strings.Lines(c.Log(i)) {
			if _, detail, ok := strings.Cut(line, "detail=\""); ok && strings.Contains(line, "synchronisation complete\"") && strings.Contains(line, "queue="+queue+" ") {
				n, _ := strconv.Atoi(strings.Fields(detail)[0])
				sum += n
			}
		}
	}
	return sum
}

// syncIsThrottled: set_sync_throughput, given to any node, stops a synchronisation that is under way, and lets it go on.
func syncIsThrottled(t *testing.T, c *cluster.Cluster, queue string) {
	t.Helper()
	toGo := func() string { return strings.Join(queueColumns(c, 2, queue, "sync_messages_to_go"), "") }
	c.Ctl(3, "set_sync_throughput", "1")
	go c.Tool("rabbitmqctl", 3, "sync_queue", queue)
	cluster.Eventually(t, hang, "the synchronisation has begun", func() bool { return toGo() != "" })
	cluster.Eventually(t, hang, "it stands still for a second, unfinished", func() bool {
		before := toGo()
		time.Sleep(time.Second)
		return before != "" && toGo() == before
	})
	if r := c.Tool("rabbitmqctl", 2, "set_global_parameter", "warren_sync_throughput", `"fast"`); r.Code == 0 || !strings.Contains(r.Stderr, "whole number of bytes per second") {
		t.Errorf("a throughput that is no number: %+v", r)
	}
	c.Ctl(2, "set_sync_throughput", "none")
}

// clients publish to a queue and take a message from it every few milliseconds, through two nodes.
type clients struct {
	*stream
	taken atomic.Int64
}

// startClients returns once both have begun.
func startClients(t *testing.T, c *cluster.Cluster, queue string) *clients {
	t.Helper()
	x := &clients{stream: startStream(c.URI(2), "", queue)}
	ch := channelOf(t, dial(t, c.URI(3)))
	x.done.Go(func() { x.fail(x.take(ch, queue)) })
	x.more(t)
	return x
}

// take takes messages, which must come in the order of their numbers, until the publisher is to stop.
func (x *clients) take(ch *amqp.Channel, queue string) error {
	tick := time.NewTicker(3 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-x.stop:
			return ch.Close() // answered when the acknowledgements have been taken
		case <-tick.C:
		}
		d, ok, err := ch.Get(queue, false)
		if err != nil {
			return err
		}
		if want := fmt.Sprintf("%06d", x.taken.Load()+1); !ok || string(d.Body[:6]) != want {
			return fmt.Errorf("took %.6q (%v), want %s", d.Body, ok, want)
		}
		if err := d.Ack(false); err != nil {
			return err
		}
		x.taken.Add(1)
	}
}

// more waits until both got on.
func (x *clients) more(t *testing.T) {
	t.Helper()
	before := x.taken.Load()
	x.count(t, 30)
	cluster.Eventually(t, hang, "the consumer gets on", func() bool { return x.taken.Load() > before+5 })
}

// end waits until both got on, stops them, and returns what the queue holds now, of backlog messages before.
func (x *clients) end(t *testing.T, backlog int) (held []string) {
	t.Helper()
	x.more(t)
	x.stream.end(t)
	if x.longest > 3*time.Second {
		t.Errorf("no publish was confirmed for %v", x.longest)
	}
	held = numbers(int(x.taken.Load())+1, backlog)
	for n := range x.confirmed {
		held = append(held, strconv.Itoa(n+1))
	}
	return held
}

// rejectLater makes a queue whose rejected messages go to another one, and takes 50 of its 60; what it returns rejects them.
func rejectLater(t *testing.T, c *cluster.Cluster) (reject func()) {
	t.Helper()
	declareQueue(t, c, 1, "dead")
	publishBodies(t, c, 1, "dead", 1, 1000, 1000)
	conn, ch := dialChannel(t, c, 1)
	t.Cleanup(func() { _ = conn.Close() })
	declareWith(t, ch, "source", amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
	publishBodies(t, c, 1, "source", 1, 60, 1000)
	var last amqp.Delivery
	for range 50 {
		d, ok, err := ch.Get("source", false)
		if err != nil || !ok {
			t.Fatalf("get: %v, %v", ok, err)
		}
		last = d
	}
	return func() {
		if err := last.Nack(true, false); err != nil {
			t.Fatal(err)
		}
	}
}
