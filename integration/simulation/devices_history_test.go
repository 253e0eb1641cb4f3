package simulation

import (
	"testing"
	"time"
)

// playDevices is play with devices beside one route.
func playDevices(t *testing.T, sc *Scenario) {
	s := newStage(t, sc)
	stop, end, closeAll := s.open()
	defer closeAll()
	devices := &fleet{clients: s.clients}
	devices.start(s.rng)
	s.start(s.rng)
	s.weatherStorms(sc.Storms)
	s.awaitOperators()
	s.c.Eventually(recovery, "the policy can be set", func() bool { return setPolicy(s.c.Nodes[0], mirrored) == nil })
	stop()
	s.finish(&s.senders)
	missing, _, _ := devices.judge()
	for began := time.Now(); len(missing) > 0 && time.Since(began) < 2*recovery; missing, _, _ = devices.judge() {
		time.Sleep(time.Second)
	}
	s.drainAndJudge(end)
	missing, doubled, acknowledged := devices.judge()
	for what, wrong := range map[string][]string{"devices miss messages": missing, "devices get messages twice": doubled} {
		if len(wrong) > 0 {
			s.c.t.Errorf("%s\n%d messages, such as: %s", what, len(wrong), wrong[0])
		}
	}
	t.Logf("%d messages and %d retained ones were acknowledged", acknowledged, devices.newestRetained())
	if acknowledged == 0 {
		s.c.t.Errorf("the devices were never served")
	}
}
