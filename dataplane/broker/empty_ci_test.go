//go:build ci

package broker

import (
	"strings"
	"testing"
	"time"

	"warren/metadata/raftstore"
)

func TestEmptyNodeReturnsToTheClusterThatCalls(t *testing.T) {
	joinedByHand(t, 3, func(t *testing.T, n []*member, c *member) {
		time.Sleep(time.Minute) // the others call less often by now
		c.config.CookieKnown = true
		c.launch()
		until(t, "c serves", c.Ready)
		c.client().empties("ha", "kept")
		until(t, "c is at home", func() bool { return len(n[0].Voters()) == 3 && !c.data.Identity().Fresh })
	})
}

func TestEmptyNodeWaitsForAClusterWithoutMajority(t *testing.T) {
	joinedByHand(t, 2, func(t *testing.T, _ []*member, b *member) {
		b.config.CookieKnown = true
		b.launch()
		time.Sleep(time.Minute)
		if b.Ready() || b.meta.Standing() != raftstore.Empty || !strings.Contains(b.Waiting(), "rabbit@a called it") {
			t.Fatalf("ready: %t; waiting: %q", b.Ready(), b.Waiting())
		}
	})
}
