package detector

import (
	"testing"
	"time"

	"warren/metadata/base/clock"
)

// The nodes share a time whatever their clocks say, and a new leader goes on with it.
func TestTimeIsShared(t *testing.T) {
	simulate(t, abc, func(t *testing.T, w *world) {
		reading := func(name string) clock.Even { return w.node(name).d.Time() }
		near := func(what, a, b string) {
			t.Helper()
			if d := reading(a).Sub(reading(b)); max(d, -d) > 2*timeTolerance.Milliseconds() {
				t.Errorf("%s: %s and %s are %d ms apart", what, a, b, d)
			}
		}
		near("at the start", "a", "b")
		began := reading("a")
		for name, wrong := range map[string]time.Duration{"b": time.Hour, "c": -time.Hour} {
			w.kill(name)
			w.with(func() { w.skew = wrong })
			w.start(name, 2)
			began := time.Now()
			w.node(name).d.LearnTime(t.Context())
			if time.Since(began) > 100*time.Millisecond {
				t.Errorf("%s knew the time after %v: it has to ask", name, time.Since(began))
			}
			near("as soon as a node knows the time", "a", name)
		}
		time.Sleep(time.Second)
		near("started with a clock that is an hour fast", "a", "b")
		near("started with a clock that is an hour slow", "a", "c")
		w.with(func() { w.leader, w.term = "b", 2 })
		time.Sleep(10 * time.Second)
		near("under another leader", "a", "b")
		if passed := time.Duration(reading("c").Sub(began)) * time.Millisecond; passed > 12*time.Second || passed < 10*time.Second {
			t.Errorf("%v passed in 11 s", passed)
		}
	})
}

// One heartbeat that was under way for long does not set the time back; a leader whose time is behind for good does.
func TestLateHeartbeatsDoNotCount(t *testing.T) {
	var s sharedTime
	now := 100 * time.Second
	s.adjustTo(now, 1_000_000, true, false)
	for _, c := range []struct {
		after  time.Duration
		theirs clock.Even
		want   clock.Even
	}{
		{time.Second, 1_001_000, 1_001_000},
		{time.Second, 1_000_000, 1_002_000}, // two seconds late
		{time.Second, 1_003_000, 1_003_000},
		{time.Second, 1_005_000, 1_005_000}, // ahead, for sure
		{time.Second, 0, 1_006_000},         // of a sender that has no time yet
	} {
		now += c.after
		s.adjustTo(now, c.theirs, true, false)
		if got := s.at(now); got != c.want {
			t.Errorf("heard %d: %d, want %d", c.theirs, got, c.want)
		}
	}
	for i := range timeSamples {
		now += time.Second
		s.adjustTo(now, s.at(now)-5000-clock.Even(i%3)*100, true, false)
	}
	if got := s.at(now); got != 1_006_000+10_000-5000 {
		t.Errorf("after %d heartbeats that are five seconds behind: %d", timeSamples, got)
	}
}

// A node that took the time from a late heartbeat catches up with the next one: else what it stamps expires early elsewhere.
func TestLateHeartbeatIsMadeUpFor(t *testing.T) {
	var shared sharedTime
	shared.adjustTo(150*time.Millisecond, 1000, true, false)
	shared.adjustTo(500*time.Millisecond, 1500, true, false)
	if got := shared.at(500 * time.Millisecond); got != 1500 {
		t.Errorf("the time is %d, the leader's is 1500", got)
	}
}

func TestFormerLeaderKeepsItsTime(t *testing.T) {
	var shared sharedTime
	shared.lead(time.Second, time.Second, true, shared.at(time.Second))
	shared.adjustTo(5*time.Second, 3000, true, false)
	if shared.at(5*time.Second) != 5000 {
		t.Error("one late heartbeat has set the time back")
	}
}

// A node that starts with a wrong clock moves nobody's time, whether the others still take it for the leader or elect it.
func TestRestartedLeaderTakesTheTime(t *testing.T) {
	for _, wrong := range []time.Duration{time.Hour, -time.Hour} {
		for _, unheard := range []time.Duration{0, 400 * time.Millisecond} {
			simulate(t, abc, func(t *testing.T, w *world) {
				w.kill("a")
				w.with(func() { w.skew, w.cut[[2]string{"b", "a"}], w.cut[[2]string{"c", "a"}] = wrong, true, true })
				w.start("a", 2)
				time.Sleep(unheard)
				w.isolate("a", false)
				w.node("a").d.LearnTime(t.Context())
				for range 100 {
					for _, name := range abc {
						if off := time.Since(clock.Real(w.node(name).d.Time()).Time()); off.Abs() > timeTolerance {
							t.Fatalf("a clock wrong by %v, %v without the others: the time of %s is off by %v", wrong, unheard, name, off)
						}
					}
					time.Sleep(100 * time.Millisecond)
				}
			})
		}
	}
}

// When all nodes have stopped, the leader's clock counts, and a node that stays away is not waited for.
func TestTimeBeginsAgainWithoutANode(t *testing.T) {
	simulate(t, abc, func(t *testing.T, w *world) {
		for _, name := range abc {
			w.kill(name)
		}
		w.start("a", 2)
		w.with(func() { w.skew = time.Hour })
		w.start("b", 2)
		began := time.Now()
		w.node("b").d.LearnTime(t.Context())
		if off := time.Since(clock.Real(w.node("b").d.Time()).Time()); off.Abs() > timeTolerance || time.Since(began) >= timeWait {
			t.Errorf("the time is off by %v after %v", off, time.Since(began))
		}
	})
}

// A follower may tell a time that is ahead. The leader's answer corrects that.
func TestLeaderCorrectsAFollowersClock(t *testing.T) {
	var shared sharedTime
	shared.adjustTo(time.Second, 3_601_000, false, false)
	shared.adjustTo(time.Second, 1000, true, true)
	shared.adjustTo(time.Second, 3_601_000, false, false)
	if got := shared.at(time.Second); got != 1000 {
		t.Errorf("the time is %d, the leader's is 1000", got)
	}
}

// A heartbeat that was held up does not end the start: what the node stamped with its time would expire early.
func TestStartWaitsForAPromptAnswer(t *testing.T) {
	simulate(t, abc, func(t *testing.T, w *world) {
		held := (&heartbeat{Incarnation: 1, Leader: "a", Term: 1, Time: w.node("a").d.Time()}).encode()
		w.kill("b")
		w.isolate("b", true)
		w.start("b", 2)
		time.Sleep(time.Second)
		w.node("b").d.HandleHeartbeat("a", held)
		time.AfterFunc(100*time.Millisecond, func() { w.isolate("b", false) })
		w.node("b").d.LearnTime(t.Context())
		if off := time.Since(clock.Real(w.node("b").d.Time()).Time()); off.Abs() > timeTolerance {
			t.Errorf("the time is off by %v", off)
		}
	})
}

// A slow line makes every heartbeat seem to be behind. A time that was set back for that would jump forward when the line is mended.
func TestSlowLineDoesNotSetTheTimeBack(t *testing.T) {
	simulate(t, abc, func(t *testing.T, w *world) {
		time.Sleep(time.Second)
		w.with(func() { w.delay = 300 * time.Millisecond })
		time.Sleep(30 * time.Second)
		if behind := w.node("a").d.Time().Sub(w.node("b").d.Time()); behind > 5 {
			t.Errorf("a follower's time is %d ms behind", behind)
		}
		w.with(func() { w.delay = 0 })
		time.Sleep(time.Second)
		w.node("b").d.time.ahead.Add(250) // as a fast quartz does in some hours
		time.Sleep(30 * time.Second)
		if ahead := w.node("b").d.Time().Sub(w.node("a").d.Time()); ahead > 5 {
			t.Errorf("a follower's time stays %d ms ahead", ahead)
		}
	})
}

// A node that starts is elected when it has only heartbeats that a cut has held up. Its time must not become the cluster's.
func TestNewLeaderMakesUpForLateHeartbeats(t *testing.T) {
	var shared sharedTime
	shared.adjustTo(4*time.Second, 1000, false, false)
	if shared.lead(4*time.Second, time.Second, true, shared.at(4*time.Second)) {
		t.Error("it does not wait for a prompt heartbeat")
	}
	if !shared.lead(5*time.Second, time.Second, true, shared.at(5*time.Second)) {
		t.Error("it waits for longer than its patience")
	}
	shared.adjustTo(6*time.Second, 6000, false, true)
	shared.adjustTo(6*time.Second, 3_600_000, false, false) // from now on its own time counts
	if got := shared.at(6 * time.Second); got != 6000 {
		t.Errorf("the time is %d, the others' is 6000", got)
	}
}

// A node that starts behind a slow line keeps a clock that is right, also as the leader. On a quick line, one that is a little fast moves nobody.
func TestStartTellsDelayFromAFastClock(t *testing.T) {
	for _, c := range []struct{ delay, fast time.Duration }{{500 * time.Millisecond, 0}, {0, 400 * time.Millisecond}, {0, 2 * time.Second}} {
		for _, starts := range [][]string{{"a"}, {"b"}, {"a", "b"}} {
			simulate(t, abc, func(t *testing.T, w *world) {
				time.Sleep(time.Second)
				for _, name := range starts {
					w.kill(name)
				}
				w.with(func() { w.delay, w.skew = c.delay, c.fast })
				for _, name := range starts {
					w.start(name, 2)
				}
				for _, name := range starts {
					w.node(name).d.LearnTime(t.Context())
				}
				w.with(func() { w.delay = 0 })
				for range 100 {
					for _, name := range abc {
						if off := time.Since(clock.Real(w.node(name).d.Time()).Time()); off.Abs() > 10*time.Millisecond {
							t.Fatalf("%v start with %+v: the time of %s is off by %v", starts, c, name, off)
						}
					}
					time.Sleep(100 * time.Millisecond)
				}
			})
		}
	}
}
