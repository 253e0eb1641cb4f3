//go:build ci

package simulation

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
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
			open = append(open, d)
			if len(open) == window {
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
					mend()
					if strings.Count(c.log.text(), leftOut) != 1 {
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

func TestNeededMirrorIsNotLeftOut(t *testing.T) {
	t.Parallel()
	for name, policy := range map[string]string{
		"two copies": `{"ha-mode":"exactly","ha-params":2}`, "ha-min-in-sync": `{"ha-mode":"all","ha-min-in-sync":3}`,
	} {
		t.Run(name, func(t *testing.T) {
			inThree(t, usual, policy, func(t *testing.T, c *Cluster, leader, master, other *Node) {
				ch, silent := master.channel(), other
				master.sees("q", "has mirrors", func(q info.Queue) bool {
					if !strings.Contains(fmt.Sprint(q.Mirrors), other.Name()) {
						silent = leader
					}
					return len(q.Mirrors) > 0
				})
				time.AfterFunc(2*time.Second, silent.suspend())
				if took := confirmTime(t, ch); took < 2*time.Second || strings.Contains(c.log.text(), leftOut) {
					t.Errorf("the confirm came after %s, without a mirror that the queue needs", took)
				}
			})
		})
	}
}

func TestSlowMirrorsAreKeptOnRequest(t *testing.T) {
	t.Parallel()
	o := usual
	o.Configure = func(c *config.Config) { c.Replication.KeepSlowMirrors = true }
	inThree(t, o, mirrored, func(t *testing.T, _ *Cluster, _, master, other *Node) {
		ch := master.channel()
		time.AfterFunc(time.Second, other.suspend())
		if took := confirmTime(t, ch); took < time.Second {
			t.Errorf("the confirm came after %s, without the silent mirror", took)
		}
	})
}

// A mirror that was left out returns at once when the queue needs it.
func TestLeftOutMirrorIsRecalled(t *testing.T) {
	t.Parallel()
	inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, leader, master, other *Node) {
		resume := other.suspend()
		confirmTime(t, master.channel())
		resume()
		leader.Kill()
		began := time.Now()
		master.sees("q", "has the mirror again", func(q info.Queue) bool { return strings.Contains(fmt.Sprint(q.InSync), other.Name()) })
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the queue had one copy for %s", took)
		}
	})
}

// The master asks to leave a mirror out, but the request does not arrive. Then the two other copies are lost, and the silent mirror is promoted:
// it has whatever was confirmed.
func TestNoConfirmBeforeMirrorIsOut(t *testing.T) {
	t.Parallel()
	stageOn(t, 5, func(t *testing.T, c *Cluster) {
		leader, master, silent := c.roles()
		witness := c.Nodes[0]
		for i := 1; witness == leader || witness == master || witness == silent; i++ {
			witness = c.Nodes[i]
		}
		must(t, setPolicy(leader, placed(master, silent, witness)))
		c.fill(master, "q", 1)
		ch := master.channel()
		c.cut(func(from, to string) bool { return from == master.Machine.Name && to == leader.Machine.Name })
		c.cut(func(from, to string) bool {
			return to == silent.Machine.Name && (master.touches(from, to) || witness.touches(from, to))
		})
		d, err := ch.PublishWithDeferredConfirm("", "q", false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent})
		must(t, err)
		c.logs(leftOut)
		time.Sleep(time.Second / 2)
		confirmed := 1
		if d.Acked() {
			confirmed++
		}
		master.PowerOff()
		witness.PowerOff()
		c.logs(`copy is master" node=` + silent.Name())
		q, err := silent.channel().QueueDeclarePassive("q", true, false, false, false, nil)
		must(t, err)
		if q.Messages < confirmed {
			t.Errorf("the promoted mirror has %d messages, %d were confirmed", q.Messages, confirmed)
		}
	})
}

func TestSilentMirrorIsLeftOut(t *testing.T) {
	t.Parallel()
	inThree(t, usual, `{"ha-mode":"all"}`, func(t *testing.T, c *Cluster, leader, master, other *Node) {
		ch := master.channel()
		for _, silent := range []struct {
			node *Node
			most time.Duration
		}{{other, 250 * time.Millisecond}, {leader, 1500 * time.Millisecond}} {
			_, err := ch.QueuePurge("q", false)
			must(t, err)
			time.Sleep(time.Second)
			resume, began := silent.node.suspend(), time.Now()
			d, err := ch.PublishWithDeferredConfirm("", "q", false, false, rabbit.Publishing{}) // transient: the mirror returns with nothing
			must(t, err)
			if !d.Wait() || time.Since(began) > silent.most {
				t.Errorf("a confirm took %s while %s was silent, want at most %s", time.Since(began), silent.node.Name(), silent.most)
			}
			master.seesInSync(1)
			resume()
			master.seesInSync(2) // although ha-sync-mode is manual
		}
		if strings.Contains(c.log.text(), "declared down") {
			t.Error("a node was declared down")
		}
	})
}
