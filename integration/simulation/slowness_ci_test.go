//go:build ci

package simulation

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// flood publishes to q as fast as a window of confirms allows, until the test ends. rate waits, and says how many were confirmed per second.
func flood(c *Cluster, through *Node, window, size int) (rate func(time.Duration) float64) {
	var confirmed atomic.Int64
	ch, body := through.channel(), make([]byte, size)
	c.all.Go(func() {
		for open := []*rabbit.DeferredConfirmation(nil); ; {
			d, err := ch.PublishWithDeferredConfirm("", "q", false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: body})
			if err != nil {
				return
			}
			if open = append(open, d); len(open) == window {
				open[0].Wait()
				open = open[1:]
				confirmed.Add(1)
			}
		}
	})
	return func(span time.Duration) float64 {
		before := confirmed.Load()
		time.Sleep(span)
		return float64(confirmed.Load()-before) / span.Seconds()
	}
}

// slowCases are clusters in which one thing limits the throughput. They are slow, because each message costs processor time.
var slowCases = []struct {
	name         string
	o            Options
	window, size int
	slow         func(*Node) func()
}{
	{"disk", Options{Path: Path{Latency: time.Millisecond}, Disk: Speed{Sync: 10 * time.Millisecond}}, 1, 100, (*Node).slowDisk},
	{"latency", Options{Path: Path{Latency: 3 * time.Millisecond}, Disk: Speed{Sync: 5 * time.Millisecond}}, 1, 100, (*Node).slowLinks},
	{"bandwidth", Options{Path: Path{Latency: 200 * time.Microsecond, Bandwidth: 3e6}, Disk: Speed{Sync: time.Millisecond}}, 4, 40_000, (*Node).slowLinks},
}

const shortQueue = `{"ha-mode":"all","ha-sync-mode":"automatic","max-length":10}`

func TestSlowMirrorIsLeftOut(t *testing.T) {
	t.Parallel()
	for _, s := range slowCases {
		for place := range 2 { // next to the master in the ring, and last
			t.Run(fmt.Sprint(s.name, place), func(t *testing.T) {
				inThree(t, s.o, shortQueue, func(t *testing.T, c *Cluster, leader, master, other *Node) {
					slow, rate := []*Node{other, leader}[place], flood(c, master, s.window, s.size)
					normal := rate(time.Second)
					mend := s.slow(slow)
					c.logs(leftOut + `.* peer=` + slow.Name())
					master.seesInSync(1)
					rate(time.Second) // what was under way in the ring with the slow mirror is sent again first
					if got := rate(2 * time.Second); got < 0.8*normal {
						t.Errorf("%.0f confirms per second with a slow mirror, %.0f without", got, normal)
					}
					if mend(); strings.Count(c.log.text(), leftOut) != 1 {
						t.Error("more than the slow mirror was left out")
					}
				})
			})
		}
	}
}

func TestEvenlySlowClusterKeepsItsMirrors(t *testing.T) {
	t.Parallel()
	for _, s := range slowCases {
		t.Run(s.name, func(t *testing.T) {
			inThree(t, s.o, shortQueue, func(t *testing.T, c *Cluster, _, master, _ *Node) {
				rate := flood(c, master, s.window, s.size)
				normal := rate(time.Second / 2)
				for _, n := range c.Nodes {
					s.slow(n)
				}
				if got := rate(20 * time.Second); got > normal/4 || got == 0 || strings.Contains(c.log.text(), leftOut) {
					t.Errorf("%.0f confirms per second, %.0f before; a mirror was left out: %t", got, normal, strings.Contains(c.log.text(), leftOut))
				}
			})
		})
	}
}
