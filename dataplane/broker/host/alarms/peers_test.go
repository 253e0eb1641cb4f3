package alarms

import (
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/config"
	"warren/dataplane/link"
)

func TestAlarmOutlastsItsLink(t *testing.T) {
	for name, c := range map[string]struct {
		up, back bool
		later    time.Duration
		want     Set
	}{
		"while the link may come back": {up: true, later: relinkTime - 1, want: Memory},
		"when it is back":              {up: true, back: true, later: time.Hour, want: Memory},
		"not if it stays away":         {up: true, later: relinkTime},
		"not if the node is down":      {},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b := pair()
				up := true
				b.cfg.Up = func(link.PeerID) bool { return up }
				a.SetMemoryLimit(config.Limit{})
				b.LinkDown(link.PeerID{Node: "a"})
				if c.back {
					a.LinkUp(link.PeerID{Node: "b"})
				}
				if b.All() != Memory || b.changed != 1 {
					t.Fatalf("the end of the link has changed the alarms: %q", b.events)
				}
				up = c.up
				time.Sleep(c.later)
				b.dropAlarmsOfGonePeers()
				if b.All() != c.want {
					t.Errorf("b knows of %v, want %v", b.All(), c.want)
				}
			})
		})
	}
}
