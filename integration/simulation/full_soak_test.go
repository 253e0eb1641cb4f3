//go:build soak

package simulation

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// TestFullDisks fills the disks of three nodes to the brim and drains them, twenty times, while a client publishes all the time. It waits while
// there is no room, no node ends, and every message arrives once.
func TestFullDisks(t *testing.T) {
	for name, limit := range map[string]uint64{"alarm": 10_000_000, "no alarm": 1} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { fullDisks(t, limit) }) })
	}
}

func fullDisks(t *testing.T, limit uint64) {
	c := New(t, Options{
		Seed: 1, Nodes: 3, Path: Path{Latency: 100 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond},
		Configure: func(c *config.Config) { c.DiskFree = config.Limit{Absolute: limit} },
	})
	for _, n := range c.Nodes {
		n.disk.mem.Limit(40 << 20)
		n.Start()
	}
	a, d := c.Nodes[0], &damaged{t: t, c: c}
	c.Eventually(10*time.Second, "the policy is set", func() bool {
		return a.Ask(func(ctx context.Context, n admin.Node) error {
			return admin.SetPolicy.Do(ctx, n, info.Policy{VHost: "/", Name: "ha", Pattern: "^all$", ApplyTo: "queues", Definition: info.JSON(`{"ha-mode":"all","ha-sync-mode":"automatic"}`)})
		}) == nil
	})
	conn := a.Connect()
	ch, err := conn.Channel()
	must(t, err)
	must(t, ch.Confirm(false))
	_, err = ch.QueueDeclare("all", true, false, false, false, nil)
	must(t, err)
	load := steady{t: t, ch: ch, published: make(chan int)}
	go load.run()
	var got []int
	for round := range 20 {
		before, at := load.confirmed.Load(), time.Now()
		c.Eventually(5*time.Minute, fmt.Sprintf("round %d: the disks are full", round), func() bool {
			if now := load.confirmed.Load(); now > before {
				before, at = now, time.Now()
			}
			return time.Since(at) > 5*time.Second && int(before)-len(got) > 200
		})
		for end := int(before); len(got) < end; { // no more: the publisher goes on, and the queue may never be empty
			got = append(got, d.take(c.Nodes[round%3], "all", end-len(got))...)
		}
		c.Note(fmt.Sprintf("round %d: %d messages have come", round, len(got)))
	}
	load.stop.Store(true)
	n := 0
	c.Eventually(5*time.Minute, "the publisher ends", func() bool {
		got = append(got, d.drain(a, "all")...)
		select {
		case n = <-load.published:
			return true
		default:
			return false
		}
	})
	got = append(got, d.drain(a, "all")...)
	slices.Sort(got)
	if len(got) != n || len(slices.Compact(got)) != n {
		t.Errorf("%d messages arrived of %d", len(got), n)
	}
	t.Logf("%d messages in 20 rounds", n)
	for _, n := range c.Nodes {
		must(t, n.Stop())
	}
}

// steady publishes to the queue all the time, with 50 messages under way.
type steady struct {
	t         *testing.T
	ch        *rabbit.Channel
	confirmed atomic.Int64
	stop      atomic.Bool
	published chan int // how many there were, once all are confirmed after stop
}

func (s *steady) run() {
	var waiting []*rabbit.DeferredConfirmation
	n := 0
	for ; !s.stop.Load(); n++ {
		body := append(fmt.Appendf(nil, "%8d", n), make([]byte, damageSize-8)...)
		p, err := s.ch.PublishWithDeferredConfirm("", "all", false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: body})
		if err != nil {
			s.t.Errorf("publish: %v", err)
			break
		}
		waiting = append(waiting, p)
		if len(waiting) == 50 {
			s.wait(waiting[0])
			waiting = waiting[1:]
		}
	}
	for _, p := range waiting {
		s.wait(p)
	}
	s.published <- n
}

func (s *steady) wait(p *rabbit.DeferredConfirmation) {
	if !p.Wait() {
		s.t.Errorf("a message was nacked")
	}
	s.confirmed.Add(1)
}
