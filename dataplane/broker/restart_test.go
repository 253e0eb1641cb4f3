package broker

import (
	"testing"

	"warren/metadata/base/must"
	"warren/metadata/state"
)

func TestRestartEndsMaintenance(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		a := n[0]
		drain := func() { must.Succeed(t, a.Maintenance.Drain(t.Context())) }
		// restart says whether the node is in maintenance afterwards.
		restart := func() bool {
			stopAll(a)
			a.launch()
			until(t, "a is up", func() bool { return n[1].sees(a).Status.Up() && (a.Ready() || a.Maintenance.Active()) })
			return n[1].sees(a).Status == state.NodeDraining
		}
		fails(t, a.Maintenance.MarkRetiring(), "drain it first")
		drain()
		if restart() {
			t.Fatal("a restart did not end the maintenance")
		}
		must.Succeed(t, a.Maintenance.Revive(t.Context()))
		a.client().declare("q", nil)

		drain()
		heal := a.cutOff()
		until(t, "a is down", func() bool { return !n[1].sees(a).Status.Up() })
		heal()
		until(t, "a is back", func() bool { return n[1].sees(a).Status.Up() })
		if n[1].sees(a).Status != state.NodeDraining {
			t.Fatal("a partition ended the maintenance")
		}

		a.config.KeepMaintenance = true
		if !restart() {
			t.Fatal("warren.keep_maintenance has no effect")
		}
		a.config.KeepMaintenance = false

		must.Succeed(t, a.Maintenance.MarkRetiring())
		for range 2 {
			if !restart() {
				t.Fatal("a node that is being retired came back into service")
			}
		}
		must.Succeed(t, a.Maintenance.Revive(t.Context()))
		drain()
		if restart() {
			t.Fatal("revive did not call the retirement off")
		}
	})
}
