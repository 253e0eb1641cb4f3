package simulation

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/bench/proc"
	"warren/ctl/admin"
	"warren/dataplane/info"
)

// cost is what one message costs three nodes and the client together.
type cost struct {
	allocations float64
	syncs       float64 // of the disk that syncs most often
	cpu         time.Duration
}

// costOf sends messages of 1 KiB through a queue with three copies to a consumer, of which at most window are not confirmed.
func costOf(t *testing.T, messages, window int) (c cost) {
	synctest.Test(t, func(t *testing.T) {
		cluster := New(t, Options{Nodes: 3, Path: Path{Latency: 100 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond}})
		for _, n := range cluster.Nodes {
			n.Start()
		}
		first := cluster.Nodes[0]
		cluster.Eventually(10*time.Second, "the policy is set", func() bool {
			return first.Ask(func(ctx context.Context, n admin.Node) error {
				return admin.SetPolicy.Do(ctx, n, info.Policy{VHost: "/", Name: "ha", Pattern: ".*", ApplyTo: "queues", Definition: info.JSON(`{"ha-mode":"all"}`)})
			}) == nil
		})
		ch, err := first.Connect().Channel()
		must(t, err)
		must(t, ch.Confirm(false))
		_, err = ch.QueueDeclare("q", true, false, false, false, nil)
		must(t, err)
		in, err := ch.Consume("q", "", false, false, false, false, nil)
		must(t, err)
		stream(t, ch, in, max(messages/10, window), window) // buffers and pools fill
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for _, n := range cluster.Nodes {
			n.disk.syncs.Store(0)
		}
		began := proc.Self()
		stream(t, ch, in, messages, window)
		c.cpu = (proc.Self() - began) / time.Duration(messages)
		runtime.ReadMemStats(&after)
		c.allocations = float64(after.Mallocs-before.Mallocs) / float64(messages)
		for _, n := range cluster.Nodes {
			c.syncs = max(c.syncs, float64(n.disk.syncs.Load())/float64(messages))
		}
	})
	return c
}

// stream publishes and consumes.
func stream(t *testing.T, ch *rabbit.Channel, in <-chan rabbit.Delivery, messages, window int) {
	body := make([]byte, 1024)
	var open []*rabbit.DeferredConfirmation
	for sent, received := 0, 0; received < messages; {
		for len(open) < window && sent < messages {
			d, err := ch.PublishWithDeferredConfirm("", "q", false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: body})
			must(t, err)
			open = append(open, d)
			sent++
		}
		select {
		case d := <-in:
			must(t, d.Ack(false))
			received++
		case <-waitFor(open):
			open = open[1:]
		}
	}
	for _, d := range open {
		if !d.Wait() {
			t.Fatal("a message was nacked")
		}
	}
}

// waitFor is the oldest confirm's channel.
func waitFor(open []*rabbit.DeferredConfirmation) <-chan struct{} {
	if len(open) == 0 {
		return nil
	}
	return open[0].Done()
}

// TestCost holds later changes against what a message allocates now, and how often a disk syncs for it. In virtual time, what is sent together does not depend on the
// machine, and so allocations vary by less than one per cent. More than a third of them are the client's. The processor time is printed for
// comparisons of two builds; it has no disk and no sockets in it.
func TestCost(t *testing.T) {
	for _, c := range []struct {
		messages, window   int
		allocations, syncs float64
	}{
		{5000, 1000, 85, 0.005},
		{300, 1, 270, 1.05},
	} {
		got := costOf(t, c.messages, c.window)
		t.Logf("window %d: %.1f allocations, %.3f syncs and %v of processor time per message", c.window, got.allocations, got.syncs, got.cpu)
		if got.syncs > c.syncs || got.syncs*float64(c.window) < 1 {
			t.Errorf("window %d: %.3f syncs per confirm; one per window to %.3f are expected", c.window, got.syncs, c.syncs)
		}
		if got.allocations > c.allocations {
			t.Errorf("window %d: %.1f allocations per message, at most %.0f are expected", c.window, got.allocations, c.allocations)
		}
	}
}
