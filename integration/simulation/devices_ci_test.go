//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// playDevices is play with devices beside one route.
func playDevices(t *testing.T, p plot) {
	s := newStage(t, p)
	stop, end, closeAll := s.open()
	defer closeAll()
	devices := &fleet{clients: s.clients}
	devices.start(s.rng)
	s.start(s.rng)
	for s.struck < p.faults {
		s.storm()
	}
	s.operators.Wait()
	s.serving("after the faults", s.t.publishers())
	s.c.Eventually(recovery, "the policy can be set", func() bool { return setPolicy(s.c.Nodes[0], mirrored) == nil })
	stop()
	s.finish(&s.senders)
	missing, _, _ := devices.judge()
	for began := time.Now(); len(missing) > 0 && time.Since(began) < 2*recovery; missing, _, _ = devices.judge() {
		time.Sleep(time.Second)
	}
	s.drainAndJudge(end)
	missing, doubled, acknowledged := devices.judge()
	for _, wrong := range [][]string{missing, doubled} {
		if len(wrong) > 0 {
			t.Errorf("%d messages, such as: %s", len(wrong), wrong[0])
		}
	}
	if t.Logf("%d messages and %d retained ones were acknowledged", acknowledged, devices.newestRetained()); acknowledged == 0 {
		t.Error("the devices were never served")
	}
}

// TestDeviceHistories plays devices with all three QoS, wills and retained messages under all faults. SEED=, SEEDS= and FAULTS= are
// those of TestHistories.
func TestDeviceHistories(t *testing.T) {
	for seed := number("SEED", 1); seed < number("SEED", 1)+number("SEEDS", 3); seed++ {
		p := plot{seed: uint64(seed), nodes: 3, faults: number("FAULTS", 8), only: importsRoute}
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { playDevices(t, p) }) })
	}
}
