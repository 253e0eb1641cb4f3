//go:build browser

package browser

import (
	"testing"

	"warren/integration/cluster"
)

func TestConsoleShowsThePoolsOfMemory(t *testing.T) {
	c := cluster.Start(t, 1)
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.ready()
	b.open("nodes/" + c.Name(1))
	b.sees("Memory for messages", "large deliveries", "wait on disk for slow clients")
	b.showsWell("pools", []string{"nodes/" + c.Name(1)})
}
