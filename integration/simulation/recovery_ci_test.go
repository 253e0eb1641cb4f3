//go:build ci

package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
)

// TestPowerFailures has the power of three nodes fail. The seed chooses the type of the queue, the order of return, and
// one or two disks that forget their last writes or damage them. The third node comes late. 18 seeds in a row meet
// every type with every order.
func TestPowerFailures(t *testing.T) {
	orders := [][]int{{0, 1, 2}, {1, 2, 0}, {2, 0, 1}, {1, 0, 2}, {0, 2, 1}, {2, 1, 0}}
	eachSeed(t, 18, func(t *testing.T, seed int) {
		stageOn(t, 3, func(t *testing.T, c *Cluster) {
			rng, kind, order := seeded(uint64(seed)), []string{"classic", "quorum", "stream"}[seed%3], orders[seed/3%6]
			master, last := c.Nodes[0], c.Nodes[order[2]]
			must(t, setPolicy(master, mirrored))
			_, err := master.channel().QueueDeclare("q", true, false, false, false, rabbit.Table{"x-queue-type": kind})
			must(t, err)
			want := []string{"message 1", "message 2", "message 3", "message 4"}
			master.store(want[:2]...)
			bad := oneOf(rng, []int{0}, []int{order[0]}, []int{0, 1 + rng.IntN(2)}, order[:2])
			var harms []func()
			for _, i := range bad {
				harms = append(harms, oneOf(rng, c.Nodes[i].remember(storeDir), func() { c.Nodes[i].spoil(want[3]) }))
			}
			master.store(want[2:]...)
			c.powerOffAll()
			for _, harm := range harms {
				harm()
			}
			for _, i := range order[:2] {
				time.Sleep(upTo(rng, 3*time.Second))
				c.Nodes[i].PowerOn()
			}
			c.Nodes[order[0]].seesInSync(1)
			last.PowerOn()
			last.seesInSync(2)
			if len(bad) == 2 && !slices.Contains(bad, order[2]) { // the only whole copy was late
				last.seesLost(len(want) - int(last.running(1)[0].Messages))
				last.salvageAll()
			}
			last.seesLost(0)
			var from rabbit.Table
			if kind == "stream" {
				from = rabbit.Table{"x-stream-offset": "first"}
			}
			if got := last.consumeAll(from); !slices.Equal(got, want) {
				t.Errorf("%s, order %v, bad disks %v: the queue has %q", kind, order, bad, got)
			}
		})
	})
}

// The last master does not return. With one mirror, clients wait for warren.recovery_wait; two need not wait.
func TestStagedClientsWaitForARecovery(t *testing.T) {
	for copies, within := range map[int]time.Duration{2: 40 * time.Second, 3: 5 * time.Second} {
		t.Run(fmt.Sprint(copies, " copies"), func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				master, mirror := c.Nodes[0], c.Nodes[1]
				must(t, setPolicy(master, placed(c.Nodes[:copies]...)))
				c.fill(master, "q", 0)
				master.store("one")
				c.powerOffAll()
				mirror.PowerOn()
				c.Nodes[2].PowerOn()
				ch, began := mirror.channel(), time.Now()
				confirmed := send(t, ch, 0)
				_, err := ch.QueueDeclare("q", true, false, false, false, nil)
				must(t, err)
				if time.Since(began) > within || !confirmed() {
					t.Errorf("the declaration took %v, or the publish was refused", time.Since(began))
				}
				mirror.delivers("one", "")
			})
		})
	}
}

// Under ha-min-in-sync nothing is confirmed without the mirror, and what is consumed meanwhile does not come back.
func TestStagedMirroredQueueContinuesFromItsReserve(t *testing.T) {
	stageOn(t, 5, func(t *testing.T, c *Cluster) {
		other, master, mirror := c.roles()
		must(t, setPolicy(master, withMinimum(placed(master, mirror), 2)))
		c.fill(master, "q", 0)
		master.store("one", "two")
		mirror.Kill()
		master.seesInSync(0)
		ch := other.channel()
		d, _, err := ch.Get("q", false)
		must(t, err)
		must(t, d.Ack(false))
		if send(t, ch, 1)() {
			t.Error("a publish is confirmed with one copy")
		}
		time.Sleep(time.Second) // the removal is on the master's disk
		master.wipe()
		master.PowerOn()
		must(t, master.Connect().Close())
		mirror.Start()
		other.seesInSync(1)
		other.delivers("two")
		other.seesLost(0)
	})
}

// A mirror that has missed a confirmed message is no reserve, so the queue waits for the copies that have it.
func TestStagedMirrorThatMissedAConfirmIsNoReserve(t *testing.T) {
	stageOn(t, 5, func(t *testing.T, c *Cluster) {
		complete, master, stale := c.roles()
		must(t, setPolicy(master, withMinimum(placed(master, complete, stale), 2)))
		c.fill(master, "q", 0)
		master.seesInSync(2)
		master.store("one")
		stale.Kill()
		master.seesInSync(1)
		master.store("two")
		complete.Kill()
		master.wipe()
		master.PowerOn()
		stale.Start()
		time.Sleep(time.Minute) // longer than a queue waits for its last master
		// The messages at the end do not show whether the queue has waited, because the complete copy would give "two" back in any case.
		stale.sees("q", "is still down", func(q info.Queue) bool { return q.State == "down" })
		complete.Start()
		stale.seesInSync(2)
		stale.delivers("one", "two")
		stale.seesLost(0)
	})
}
