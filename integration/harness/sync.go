package harness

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

func Clipped(bodies []string) []string {
	for i := range bodies {
		bodies[i] = bodies[i][:min(6, len(bodies[i]))]
	}
	return bodies
}

// BytesSent is what the logs say that synchronisations of a queue have sent.
func BytesSent(c *cluster.Cluster, queue string) (sum int) {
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

// SyncIsThrottled: set_sync_throughput, given to any node, stops a synchronisation that is under way, and lets it go on.
func SyncIsThrottled(t *testing.T, c *cluster.Cluster, queue string) {
	t.Helper()
	toGo := func() string { return strings.Join(QueueColumns(c, 2, queue, "sync_messages_to_go"), "") }
	c.Ctl(3, "set_sync_throughput", "1")
	go c.Tool("rabbitmqctl", 3, "sync_queue", queue)
	cluster.Eventually(t, Hang, "the synchronisation has begun", func() bool { return toGo() != "" })
	cluster.Eventually(t, Hang, "it stands still for a second, unfinished", func() bool {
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
	*Stream
	taken atomic.Int64
}

// StartClients returns once both have begun.
func StartClients(t *testing.T, c *cluster.Cluster, queue string) *clients {
	t.Helper()
	x := &clients{Stream: StartStream(c.URI(2), "", queue)}
	ch := ChannelOf(t, Dial(t, c.URI(3)))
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
	x.Count(t, 30)
	cluster.Eventually(t, Hang, "the consumer gets on", func() bool { return x.taken.Load() > before+5 })
}

// End waits until both got on, stops them, and returns what the queue holds now, of backlog messages before.
func (x *clients) End(t *testing.T, backlog int) (held []string) {
	t.Helper()
	x.more(t)
	x.Stream.End(t)
	if x.Longest > 3*time.Second {
		t.Errorf("no publish was confirmed for %v", x.Longest)
	}
	held = Numbers(int(x.taken.Load())+1, backlog)
	for n := range x.Confirmed {
		held = append(held, strconv.Itoa(n+1))
	}
	return held
}

// RejectLater makes a queue whose rejected messages go to another one, and takes 50 of its 60; what it returns rejects them.
func RejectLater(t *testing.T, c *cluster.Cluster) (reject func()) {
	t.Helper()
	DeclareQueue(t, c, 1, "dead")
	PublishBodies(t, c, 1, "dead", 1, 1000, 1000)
	conn, ch := DialChannel(t, c, 1)
	t.Cleanup(func() { _ = conn.Close() })
	DeclareWith(t, ch, "source", amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
	PublishBodies(t, c, 1, "source", 1, 60, 1000)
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
