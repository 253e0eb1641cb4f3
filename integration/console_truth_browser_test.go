//go:build browser

package integration

import (
	"os"
	"path/filepath"
	"testing"

	"warren/integration/cluster"
)

// consoleWithoutMajority begins with node 1 down and the page on node 2. SCREENSHOTS= names a directory for what it shows.
func consoleWithoutMajority(t *testing.T, c *cluster.Cluster, b *browser) {
	b.t = t
	keep := func(name string) {
		if dir := os.Getenv("SCREENSHOTS"); dir != "" {
			b.whole(filepath.Join(dir, name+".png"), 1280)
		}
	}
	b.open("")
	b.sees("One more failure would pause the whole cluster", "queues are down")
	keep("node-down")
	b.open("nodes/rabbit3%40localhost")
	b.sees("The cluster would be without its majority")

	c.Kill(3)
	b.open("")
	b.sees("This node has no majority", "rabbit2@localhost has no majority, and serves no clients", "rabbit3@localhost does not answer", "are unknown.")
	b.wait("nothing is green", `!/No alarms|All queues are empty|No queue grows/.test(document.querySelector('main').innerText)`)
	keep("no-majority")
	for _, screen := range consoleScreens {
		b.open(screen)
		b.sees("This node has no majority")
	}
	b.open("queues")
	b.sees("unknown", "?")
	keep("queues")
	b.open("nodes")
	b.sees("1 of 3 run", "paused", "unreachable")
	b.clean("no majority", "peek")
}
