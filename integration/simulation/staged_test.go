package simulation

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// These tests stage what once went wrong. A seed is no regression test: it fixes the choices of a history, but not the order of goroutines.

// stageOn runs a test on a cluster that serves.
func stageOn(t *testing.T, nodes int, test func(*testing.T, *Cluster), settings ...func(*config.Config)) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, Options{
			Nodes: nodes, Path: Path{Latency: 100 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond}, DiskSize: 64 << 20,
			Configure: func(c *config.Config) {
				c.DiskFree = config.Limit{Absolute: 1}
				for _, set := range settings {
					set(c)
				}
			},
		})
		for _, n := range c.Nodes {
			n.Start()
		}
		for _, n := range c.Nodes {
			must(t, n.Connect().Close())
		}
		test(t, c)
	})
}

// placed is mirrored, on these nodes only.
func placed(nodes ...*Node) string {
	var names []string
	for _, n := range nodes {
		names = append(names, fmt.Sprintf("%q", n.Name()))
	}
	return strings.Replace(mirrored, `"all"`, `"nodes","ha-params":[`+strings.Join(names, ",")+"]", 1)
}

// seesInSync waits until the node knows of so many synchronised mirrors of the queue q.
func (n *Node) seesInSync(mirrors int) {
	n.c.t.Helper()
	n.sees("q", fmt.Sprintf("runs with %d synchronised mirrors", mirrors), func(q info.Queue) bool { return q.State != "down" && len(q.InSync) == mirrors })
}

// send publishes so many bytes to the queue q; confirmed waits for the answer.
func send(t *testing.T, ch *rabbit.Channel, size int) (confirmed func() bool) {
	d, err := ch.PublishWithDeferredConfirm("", "q", false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: make([]byte, size)})
	must(t, err)
	return func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		ok, _ := d.WaitContext(ctx)
		return ok
	}
}

// A disk that is enlarged takes larger messages without a restart.
func TestStagedDiskGrows(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		c.fill(n, "q", 0)
		must(t, n.Stop())
		n.disk.mem.Limit(4 << 20)
		n.Start()
		ch := n.channel()
		n.disk.mem.Limit(c.o.DiskSize)
		time.Sleep(15 * time.Second)
		if !send(t, ch, 1<<20)() {
			t.Error("the message is not confirmed")
		}
	})
}

// takes takes a message from the queue q, without an acknowledgement, and checks its mark.
func (n *Node) takes(body string, redelivered bool) {
	n.c.t.Helper()
	d, _, err := n.channel().Get("q", false)
	if err != nil || string(d.Body) != body || d.Redelivered != redelivered {
		n.c.t.Fatalf("%s delivers %q, redelivered %t, error %v; want %q, %t", n.Name(), d.Body, d.Redelivered, err, body, redelivered)
	}
}
