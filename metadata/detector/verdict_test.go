package detector

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren/metadata/state"
)

func TestNobodyIsCondemnedOnOneWord(t *testing.T) {
	for links, want := range map[string]string{"ab ac": "[]", "bc": "[]", "ac": "[c/1 fenced=false ]", "ac bc": "[c/1 fenced=false ]"} {
		simulate(t, abc, func(t *testing.T, w *world) {
			for _, l := range strings.Fields(links) {
				w.with(func() { w.cut[[2]string{l[:1], l[1:]}], w.cut[[2]string{l[1:], l[:1]}] = true, true })
			}
			time.Sleep(6 * time.Second)
			if got := fmt.Sprint(w.downs()); got != want {
				t.Errorf("with %s cut: declared %s, want %s", links, got, want)
			}
			w.with(func() {
				if replaced := w.nodes["b"].elected+w.nodes["c"].elected > 0; replaced != (links == "ab ac") {
					t.Errorf("with %s cut: the leader is replaced: %t", links, replaced)
				}
			})
		})
	}
}

func TestPausesOfAnOutageCondemnNobodyAfterIt(t *testing.T) {
	simulate(t, abc, func(t *testing.T, w *world) {
		for _, cut := range []bool{true, false} {
			w.isolate("a", cut)
			w.isolate("b", cut)
			time.Sleep(20 * time.Second)
		}
		if down := w.downs(); len(down) > 0 {
			t.Errorf("declared %v", down)
		}
	})
}

func TestNoVerdictIsProposedWithoutAMajorityToCommitIt(t *testing.T) {
	for name, fail := range map[string]func(w *world){
		"crashed long ago": func(w *world) { w.kill("b"); time.Sleep(10 * time.Second) },
		"just crashed":     func(w *world) { w.kill("b"); time.Sleep(200 * time.Millisecond) },
		"silent":           func(w *world) { w.isolate("b", true); time.Sleep(10 * time.Second) },
	} {
		simulate(t, abc, func(t *testing.T, w *world) {
			fail(w)
			w.kill("c")
			time.Sleep(10 * time.Second)
			if down := w.downs(); len(down) != 1 || !strings.HasPrefix(down[0], "b/1") {
				t.Errorf("with b %s: declared %v, want only b", name, down)
			}
			w.isolate("b", false)
			if w.node("b").dead {
				w.start("b", 2)
			}
			time.Sleep(2 * time.Second)
			if down := w.downs(); len(down) != 2 || down[1] != "c/1 fenced=true " {
				t.Errorf("with b %s and back: declared %v, want c too", name, down)
			}
		})
	}
}

func TestNewLeaderWaitsToHearTheNodeThatHasElectedIt(t *testing.T) {
	simulate(t, abc, func(t *testing.T, w *world) {
		w.kill("b")
		time.Sleep(10 * time.Second)
		w.kill("c")
		time.AfterFunc(100*time.Millisecond, func() { w.start("c", 2) })
		down := w.node("a").d.FindFailed(t.Context(), []state.NodeIncarnation{{Node: "a", Incarnation: 1}, {Node: "c", Incarnation: 1}})
		if len(down) != 1 || down[0].Node != "c" || !down[0].Answers {
			t.Errorf("the new leader declares %+v down, want c as a node that answers", down)
		}
	})
}

func TestLossCondemnsOnlyWhileWorkStandsStill(t *testing.T) {
	for e, want := range map[evidence]cause{
		{lossy: true, outside: true}:   causeNone,
		{awaited: true}:                causeNone,
		{lossy: true, awaited: true}:   causeNone,
		{outside: true, awaited: true}: holdsUpWork,
	} {
		if got := e.verdict(2); got != want {
			t.Errorf("%+v: %q, want %q", e, got, want)
		}
	}
}

func TestStallCountsWhileAMajorityProvesItsDisks(t *testing.T) {
	type seconds struct{ from, until time.Duration }
	for name, tc := range map[string]struct {
		stalls map[string]seconds
		pauses bool
	}{
		"alone":              {map[string]seconds{"b": {0, 7}}, true},
		"briefly":            {map[string]seconds{"b": {0, 4}}, false},
		"two of three":       {map[string]seconds{"b": {0, 60}, "c": {0, 60}}, false},
		"first and last":     {map[string]seconds{"a": {3, 57}, "b": {0, 60}, "c": {3, 57}}, false},
		"the others recover": {map[string]seconds{"a": {0, 20}, "b": {0, 27}, "c": {0, 20}}, true},
	} {
		for phase := time.Duration(0); phase < time.Second/2; phase += 49 * time.Millisecond {
			simulate(t, abc, func(t *testing.T, w *world) {
				began := time.Now().Add(phase)
				w.with(func() {
					for node, s := range tc.stalls {
						w.nodes[node].stallsFrom, w.nodes[node].stallsUntil = began.Add(s.from*time.Second), began.Add(s.until*time.Second)
					}
				})
				time.Sleep(65 * time.Second)
				w.with(func() {
					for node, n := range w.nodes {
						if paused := len(n.paused) > 0; paused != (node == "b" && tc.pauses) {
							t.Errorf("%s, %v after a tick: %s has paused: %t", name, phase, node, paused)
						}
					}
				})
			})
		}
	}
}

func TestFailedLeaderIsJudgedAfterACandidateHasFailed(t *testing.T) {
	for links, want := range map[string]string{"a~c b~c": "c", "b~c": ""} {
		c := told(abc, links)
		for range lossyTicks {
			c.noteOutsiders(0, abc)
		}
		if got := c.decide(0, group{voters: abc, former: "c"}).failedLeader; got != want {
			t.Errorf("with the links %s the failed leader is %q, want %q", links, got, want)
		}
	}
}
