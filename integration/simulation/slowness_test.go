package simulation

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/config"
	"warren/dataplane/info"
)

// leftOut is in the log when a master goes on without a mirror.
const leftOut = "leaving it out"

// inThree runs a test on three nodes that mirror the queue q. Its master is not on the leader of the metadata.
func inThree(t *testing.T, o Options, policy string, test func(t *testing.T, c *Cluster, leader, master, other *Node)) {
	synctest.Test(t, func(t *testing.T) {
		o.Nodes = 3
		c := New(t, o)
		for _, n := range c.Nodes {
			n.Start()
		}
		leader, master, other := c.roles()
		must(t, setPolicy(leader, policy))
		c.fill(master, "q", 0)
		test(t, c, leader, master, other)
	})
}

var usual = Options{Path: Path{Latency: 500 * time.Microsecond}, Disk: Speed{Sync: 4 * time.Millisecond}}

// confirmTime publishes a message to q and returns how long its confirm took.
func confirmTime(t *testing.T, ch *rabbit.Channel) time.Duration {
	t.Helper()
	began := time.Now()
	if !send(t, ch, 100)() {
		t.Fatal("a message is not confirmed")
	}
	return time.Since(began)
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
			if must(t, err); !d.Wait() || time.Since(began) > silent.most {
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
		if must(t, err); q.Messages < confirmed {
			t.Errorf("the promoted mirror has %d messages, %d were confirmed", q.Messages, confirmed)
		}
	})
}
