package simulation

import (
	"context"
	"encoding/binary"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/bench/proc"
	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/queues/relay"
	"warren/dataplane/gm/driver"
	"warren/dataplane/link"
)

// cost is what one message costs three nodes and the client together.
type cost struct {
	allocations float64
	syncs       float64 // of the disk that syncs most often
	cpu         time.Duration
}

// mirroredQueue starts three nodes that all have a copy of the queue "q". The channel is at its master's node, and has confirms.
func mirroredQueue(t *testing.T, configure func(*config.Config)) (*Cluster, *rabbit.Channel) {
	cluster := New(t, Options{Nodes: 3, Path: Path{Latency: 100 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond}, Configure: configure})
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
	return cluster, ch
}

// queueFrames counts the frames of rings and of the queue protocol in a packet of a link without encryption.
func queueFrames(packet []byte) (n int) {
	for len(packet) > 4 && int(binary.BigEndian.Uint32(packet)) <= len(packet)-4 {
		if kind := link.FrameKind(packet[4]); kind == driver.KindRing || kind == relay.FrameToMaster || kind == relay.FrameToProxy {
			n++
		}
		packet = packet[4+binary.BigEndian.Uint32(packet):]
	}
	return n
}

// loneCost is how many frames pass between the nodes for each of 100 messages a second, and in how many packets. The consumer is at a
// mirror's node.
func loneCost(t *testing.T) (frames, packets float64) {
	synctest.Test(t, func(t *testing.T) {
		cluster, ch := mirroredQueue(t, func(c *config.Config) { c.Internode.Encryption = "off" })
		consumer, err := cluster.Nodes[1].Connect().Channel()
		must(t, err)
		in, err := consumer.Consume("q", "", false, false, false, false, nil)
		must(t, err)
		const messages = 200
		send := func(tap func([]byte)) {
			cluster.net.mu.Lock()
			cluster.net.tap = tap
			cluster.net.mu.Unlock()
			pace := time.NewTicker(10 * time.Millisecond)
			defer pace.Stop()
			for range messages {
				stream(t, ch, in, 1, 1)
				<-pace.C
			}
		}
		send(nil) // the mirrors join
		send(func(packet []byte) {
			if n := queueFrames(packet); n > 0 {
				frames, packets = frames+float64(n)/messages, packets+1.0/messages
			}
		})
	})
	return frames, packets
}

// costOf sends messages of 1 KiB through a queue with three copies to a consumer, of which at most window are not confirmed.
func costOf(t *testing.T, messages, window int) (c cost) {
	synctest.Test(t, func(t *testing.T) {
		cluster, ch := mirroredQueue(t, nil)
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
	// All frames ride in five or six packets (costs.md, A lone message).
	frames, packets := loneCost(t)
	t.Logf("a lone message: %.2f frames in %.2f packets between the nodes", frames, packets)
	if frames < packets || frames > 13.2 || packets < 5 || packets > 6.2 {
		t.Errorf("a lone message takes %.2f frames in %.2f packets between the nodes; at most 13 in 5 or 6 are expected", frames, packets)
	}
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
