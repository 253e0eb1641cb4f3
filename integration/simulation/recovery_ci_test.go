//go:build ci

package simulation

import (
	"slices"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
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
