package harness

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/bench/load/fastclient"
	"warren/integration/cluster"
)

// FillFast publishes persistent messages of size bytes with a client that costs little processor time.
func FillFast(ctx context.Context, uri, queue string, size, messages int) error {
	const window = 5000 // unconfirmed publishes
	conn, err := fastclient.Dial(ctx, uri)
	if err != nil {
		return err
	}
	defer conn.Close()
	err = conn.Confirm()
	template := conn.Template(queue, size, true)
	for sent, confirmed := 0, 0; err == nil && confirmed < messages; {
		if sent-confirmed <= window/2 {
			for ; sent < min(messages, confirmed+window); sent++ {
				conn.Publish(template, nil)
			}
			err = conn.Flush()
		}
		e, readErr := conn.Next()
		if err = errors.Join(err, readErr); err == nil && e.Kind != fastclient.Ack {
			err = fmt.Errorf("publish %d was not confirmed", e.Tag)
		}
		confirmed = max(confirmed, int(e.Tag)) // one queue confirms in order
	}
	return err
}

// DrainAll consumes everything and checks that each confirmed message comes exactly once.
func DrainAll(t *testing.T, c *cluster.Cluster, i int, queue string, confirmed map[string]map[int]bool) {
	t.Helper()
	NoRepeats(t, Drain(t, c.URI(i), queue, confirmed, Hang))
}

// TableMessages is how many messages each queue of the promotion table holds.
const TableMessages = 20

// PublishNumbers publishes 1, 2, … and waits until all are confirmed.
func PublishNumbers(t *testing.T, ch *amqp.Channel, queue string, n int) {
	t.Helper()
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, 1000))
	confirmed := make(chan int, 1)
	go func() {
		ok := 0
		for c := range confirms {
			if c.Ack {
				ok++
			}
			if c.DeliveryTag == uint64(n) {
				break
			}
		}
		confirmed <- ok
	}()
	for i := range n {
		err := ch.PublishWithContext(context.Background(), "", queue, false, false,
			amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(strconv.Itoa(i + 1))})
		if err != nil {
			t.Fatal(err)
		}
	}
	if got := <-confirmed; got != n {
		t.Fatalf("%d of %d confirmed", got, n)
	}
}

// CheckNumbers reads 1, 2, … from a queue: each is there, each first comes after the one before it, and at most so many come again.
func CheckNumbers(t *testing.T, c *cluster.Cluster, queue string, n, again int) {
	t.Helper()
	conn, ch := ChannelTo(t, c.URI(1))
	defer conn.Close()
	deliveries, err := ch.Consume(queue, "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	highest, repeated := 0, 0
	for highest < n {
		var d amqp.Delivery
		var open bool
		select {
		case d, open = <-deliveries:
		case <-time.After(Hang):
		}
		if !open {
			t.Fatalf("no message comes after %d", highest)
		}
		switch i, err := strconv.Atoi(string(d.Body)); {
		case err != nil || i > highest+1:
			t.Fatalf("%s after %d", d.Body, highest)
		case i == highest+1:
			highest = i
		default:
			repeated++
		}
	}
	if repeated > again {
		t.Errorf("%d messages came twice, at most %d were under way", repeated, again)
	}
	t.Logf("%d messages in order, %d of them twice", n, repeated)
}

// TakeReady takes all ready messages from a queue through node i, in order, and acknowledges the first ack of them.
func TakeReady(t *testing.T, c *cluster.Cluster, i int, queue string, ack int) (bodies []string) {
	t.Helper()
	conn, ch := DialChannel(t, c, i)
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

// PublishBodies publishes persistent messages and waits until all are confirmed.
func PublishBodies(t *testing.T, c *cluster.Cluster, i int, queue string, first, last, size int) {
	t.Helper()
	conn, ch := DialChannel(t, c, i)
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

// Numbers are what a queue must hold, of bodies made by publishBodies.
func Numbers(first, last int) (want []string) {
	for k := first; k <= last; k++ {
		want = append(want, fmt.Sprintf("%06d", k))
	}
	return want
}
