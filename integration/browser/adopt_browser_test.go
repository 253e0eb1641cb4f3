//go:build browser

package browser

import (
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestConsoleShowsAdoption: the page names the clients that are left, and follows a switch.
func TestConsoleShowsAdoption(t *testing.T) {
	old, c := cluster.Start(t, 1), cluster.Start(t, 1)
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 360)
	b.signIn("guest", "guest")
	b.ready()
	b.open("adoption")
	b.sees("Nothing is being adopted")
	left, _ := harness.ChannelTo(t, old.URI(1))
	c.Ctl(1, "adopt", "start", old.URI(1), "--management", old.HTTPAddress(1))
	b.sees("served by the old cluster", left.LocalAddr().String(), "Point the clients to Warren")
	if wide, err := b.eval(`document.documentElement.scrollWidth`); err != nil || wide.(float64) > 360 {
		t.Errorf("the page is %v pixels wide (%v)", wide, err)
	}
	_ = left.Close()
	c.Ctl(1, "adopt", "switch")
	b.sees("served by Warren", "warren adopt finish")
	b.clean("adoption")
}
