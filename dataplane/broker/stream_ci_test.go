//go:build ci

package broker

import (
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// Readers see nothing that a majority does not have, and go on at their next offset whichever copy they read.
func TestStreamThroughFailures(t *testing.T) {
	inCluster(t, 5, "warren.mirror_replacement_delay = 1h", func(t *testing.T, n []*member) {
		n[0].client().declare("s", streamArgs(rabbit.Table{"x-initial-cluster-size": 3}))
		c := n[4].client()
		local, remote := n[2].readStream(9, nil), n[3].readStream(9, nil)
		both := func(want string) { reads(t, local, want); reads(t, remote, want) }
		c.publish("s", "three copies")
		both("0:three copies")
		stopAll(n[0])
		c.publish("s", "two copies")
		both("1:two copies")
		stopAll(n[1])
		late := n[2].readStream(9, nil)
		confirm := c.send("s", "waits")
		readsNothing(t, local)
		readsNothing(t, remote)
		startAll(n[0], n[1])
		acked(t, confirm)
		both("2:waits")
		reads(t, late, "2:waits")
		stopAll(n...)
		startAll(n...)
		for _, m := range n {
			reads(t, m.readStream(9, fromOffset("first")), "0:three copies", "1:two copies", "2:waits")
			reads(t, m.readStream(9, fromOffset("last")), "2:waits")
		}
	})
}

func TestStreamRetention(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("s", streamArgs(rabbit.Table{"x-max-length-bytes": 3500, "x-max-age": "1m"}))
		oldest := func(want int64) {
			t.Helper()
			for _, m := range n {
				if got := next(t, m.readStream(1, fromOffset("first"))).Headers["x-stream-offset"]; got != want {
					t.Fatalf("the oldest offset on %s is %v, want %d", m.name, got, want)
				}
			}
		}
		c.publish("s", slices.Repeat([]string{strings.Repeat("x", 1000)}, 10)...)
		time.Sleep(5 * time.Second)
		oldest(7)
		time.Sleep(30 * time.Second)
		c.publish("s", "young", "younger")
		time.Sleep(30 * time.Second)
		oldest(10)
		n[0].policy("^s", `{"max-age":"1h"}`) // overrides the argument
		time.Sleep(2 * time.Minute)
		oldest(10)
		n[0].policy("^s", `{"max-age":"1s"}`)
		time.Sleep(5 * time.Second)
		oldest(11) // the newest stays
	})
}
