//go:build ci

package simulation

import (
	"bytes"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// confirmingTo declares a queue, and returns a channel with confirms on a connection of its own.
func confirmingTo(t *testing.T, n *Node, queue string) *rabbit.Channel {
	t.Helper()
	ch, err := n.Connect().Channel()
	must(t, err)
	must(t, ch.Confirm(false))
	_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
	must(t, err)
	return ch
}

// The disk needs a second for the large message. Its confirm means that it survives a power failure.
func TestSmallMessagesPassALargeOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, Options{Nodes: 1, Path: Path{Latency: 100 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond, MiB: 60 * time.Millisecond}})
		n := c.Nodes[0]
		n.Start()
		small, body := confirmingTo(t, n, "small"), bytes.Repeat([]byte("seventeen bytes, "), 1<<20)
		large, err := confirmingTo(t, n, "large").PublishWithDeferredConfirm("", "large", false, false,
			rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: body})
		must(t, err)
		for i := 0; !large.Acked(); i++ {
			began := time.Now()
			publish(t, small, "small", i, i+1)
			if took := time.Since(began); took > 250*time.Millisecond || i > 1000 {
				t.Fatalf("small message %d waited %v", i, took)
			}
		}
		n.PowerOff()
		n.PowerOn()
		got, _, err := confirmingTo(t, n, "large").Get("large", true)
		if err != nil || !bytes.Equal(got.Body, body) {
			t.Fatalf("%d of %d bytes are left: %v", len(got.Body), len(body), err)
		}
	})
}

// A declaration waits for all nodes. One that has its entry later than the majority must not wait for Raft's next message, 50 ms later.
func TestSlowerNodeHearsOfCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fast := Speed{Sync: 100 * time.Microsecond}
		c := New(t, Options{Nodes: 3, Path: Path{Latency: 100 * time.Microsecond}, Disk: fast})
		for _, n := range c.Nodes {
			n.Start()
		}
		var channels []*rabbit.Channel
		for _, n := range c.Nodes {
			channels = append(channels, confirmingTo(t, n, n.Name()))
		}
		for round := range 60 {
			slow, gap := c.Nodes[round%3], time.Duration(round/3)*50*time.Microsecond
			slow.disk.setSpeed(Speed{Sync: 4 * time.Millisecond})
			began := time.Now()
			var all sync.WaitGroup
			for i, ch := range channels {
				all.Go(func() {
					time.Sleep(time.Duration(i) * gap)
					if err := ch.ExchangeDeclare(fmt.Sprint(round, ".", i), "fanout", true, false, false, false, nil); err != nil {
						t.Error(err)
					}
				})
			}
			all.Wait()
			if time.Since(began) >= 50*time.Millisecond {
				t.Errorf("with a slower disk on %s, three declarations took %v", slow.Name(), time.Since(began))
			}
			slow.disk.setSpeed(fast)
		}
	})
}
