//go:build ci

package broker

import (
	"strings"
	"testing"
	"time"

	"warren/metadata/base/must"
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
		if b.Ready() || b.meta.JoinState() != raftstore.Empty || !strings.Contains(b.WaitReason(), "rabbit@a called it") {
			t.Fatalf("ready: %t; waiting: %q", b.Ready(), b.WaitReason())
		}
	})
}

func TestUnusedClusterIsAbandoned(t *testing.T) {
	joinedByHand(t, 3, func(t *testing.T, _ []*member, c *member) {
		aloneFirst(c, func() {})
		must.Succeed(t, next(t, c.ended))
		if c.NextAction() != NextNode || c.data.Identity().Cluster != "" {
			t.Fatalf("next is %v, with %+v", c.NextAction(), c.data.Identity())
		}
		files := c.disk
		c.format() // this computer keeps the metadata apart from its files
		c.disk = files
		startAll(c)
		c.client().empties("ha", "kept")
	})
}

func TestUsedClusterIsKeptAndServesNobody(t *testing.T) {
	joinedByHand(t, 3, func(t *testing.T, n []*member, c *member) {
		var early *client
		aloneFirst(c, func() {
			early = c.client().declare("early", nil)
			early.publish("early", "confirmed")
		})
		next(t, early.closed)
		refuses := func() {
			t.Helper()
			if _, err := c.logIn("guest", "/"); err == nil || !strings.Contains(c.PauseReason(), "forget_cluster_node rabbit@c") {
				t.Fatalf("login: %v; paused: %q", err, c.PauseReason())
			}
		}
		refuses()

		stopAll(c)
		heal := c.cutOff()
		c.launch()
		for range 200 { // it remembers the call
			refuses()
			time.Sleep(50 * time.Millisecond)
		}
		heal()

		must.Succeed(t, n[0].Maintenance.Forget(t.Context(), c.config.Node))
		until(t, "c serves", c.Ready)
		c.client().empties("early", "confirmed")
	})
}
