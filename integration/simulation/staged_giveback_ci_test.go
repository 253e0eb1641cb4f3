//go:build ci

package simulation

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren/dataplane/broker/config"
)

// A node gets its volume back after its queue has continued without it, and gives back a set that is larger than the free space of the
// master, of another mirror, or of its own disk.
func TestStagedGiveBackDrainsThroughATightDisk(t *testing.T) {
	const messages, pause = 200, "quarantined messages wait for room on a node"
	for name, tc := range map[string]struct {
		tight  int // which of master, mirror and giver
		free   int64
		limit  uint64 // disk_free_limit
		pauses int
	}{
		"the master's":          {0, 18 << 20, 1, 1},
		"a mirror's":            {1, 18 << 20, 1, 1},
		"its own":               {2, 11 << 20, 1, 0}, // less than other background work leaves free
		"its own, at its limit": {2, 11 << 20, 8 << 20, 0},
	} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 5, func(t *testing.T, c *Cluster) {
				master, mirror, giver := c.roles()
				always := func(nodes ...*Node) string { return strings.ReplaceAll(placed(nodes...), "when-synced", "always") }
				must(t, setPolicy(master, always(master, giver)))
				c.fill(master, "q", 0)
				master.seesInSync(1)
				for i := range messages {
					master.store(fmt.Sprint(i, strings.Repeat(" ", 100_000)))
				}
				c.powerOffAll()
				master.unmount(dataDir)
				mount := giver.unmount(dataDir)
				for _, n := range c.Nodes {
					n.PowerOn()
				}
				must(t, mirror.Connect().Close())
				mirror.seesInSync(1)
				must(t, giver.Stop())
				must(t, setPolicy(master, always(master, mirror, giver)))
				mount()
				defer []*Node{master, mirror, giver}[tc.tight].disk.occupy(tc.free)()
				time.Sleep(10 * time.Second)
				giver.Start()
				time.Sleep(2 * time.Minute)

				ch := master.channel()
				for got, began := 0, time.Now(); got < messages; {
					d, ok, err := ch.Get("q", true)
					must(t, err)
					switch {
					case ok && strings.TrimSpace(string(d.Body)) != fmt.Sprint(got):
						t.Fatalf("message %.5s has come instead of %d", d.Body, got)
					case ok:
						got++
					case time.Since(began) > 10*time.Minute:
						t.Fatalf("only %d of %d messages have returned", got, messages)
					default:
						time.Sleep(time.Second)
					}
				}
				if _, since, _ := strings.Cut(c.log.text(), "content of this copy set aside"); strings.Contains(since, "resource alarm:") {
					t.Error("there was an alarm")
				}
				if lines := strings.Count(c.log.text(), pause); lines != tc.pauses {
					t.Errorf("the pause is logged %d times, want %d", lines, tc.pauses)
				}
			}, func(c *config.Config) { c.DiskFree = config.Limit{Absolute: tc.limit} })
		})
	}
}
