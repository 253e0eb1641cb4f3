//go:build replay

package simulation

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"warren/integration/simulation/trace"
)

// The commands make replay and make shrink. They work on SCENARIO=, a file, or else on the plot that SEED=, KIND=,
// ROUTE=, NODES=, FAULTS= and MINUTES= describe.

func askedScenario(t *testing.T, seed int) (sc *Scenario, name string) {
	checkStrict(t)
	if path := os.Getenv("SCENARIO"); path != "" {
		sc = readScenario(t, fromRoot(path))
		return sc, plot{kind: sc.Kind, seed: sc.Seed}.name()
	}
	p := plot{kind: cmp.Or(os.Getenv("KIND"), queuesKind), only: os.Getenv("ROUTE"), faults: 8}
	if p.only != "" {
		must(t, (&Scenario{Kind: restoreKind, Routes: []string{p.only}}).check())
	}
	if p.kind != queuesKind || p.only != "" {
		p.nodes = 3
	}
	p = p.asked(seed)
	if p.nodes < 3 {
		t.Fatal("NODES must be at least 3")
	}
	sc = p.scenario()
	must(t, sc.check())
	return sc, p.name()
}

// TestReplay plays each history RUNS= times, and shows the first line in which two runs differ. AGAINST= names the
// trace of an earlier run, perhaps of other code, to compare them with.
func TestReplay(t *testing.T) {
	eachSeed(t, 1, func(t *testing.T, seed int) {
		sc, name := askedScenario(t, seed)
		var first trace.Trace
		if path := os.Getenv("AGAINST"); path != "" {
			text, err := os.ReadFile(fromRoot(path))
			must(t, err)
			first, err = trace.Parse(string(text))
			must(t, err)
		}
		exact := startReplay != nil && sc.Kind != restoreKind // a restore reads real files
		runs, failed := max(1, number("RUNS", 2)), 0
		for run := range runs {
			p, err := playApart(sc)
			must(t, err)
			complaint, fails := p.trace.Complaint("")
			if fails {
				failed++
			}
			if fails && failed == 1 || run == 0 && number("SEEDS", 1) == 1 {
				t.Logf("%s\nlook: %s/timeline.html", cmp.Or(complaint.Text, "no check complains"), p.keep(t, name+"-again"))
			}
			if first == nil {
				first = p.trace
			} else if d := trace.Difference(first, p.trace); d != "" && exact {
				t.Fatalf("run %d has the hash %s instead of %s: %s", run+1, p.trace.Hash(), first.Hash(), d)
			}
		}
		if exact {
			t.Logf("%d runs have the hash %s", runs, first.Hash())
		} else {
			t.Log("the runs were not compared: this history is partly left to chance")
		}
		if failed > 0 {
			t.Errorf("%d of %d runs fail", failed, runs)
		}
	})
}

// TestShrink takes parts from a failing history while the same check still fails, for at most BUDGET= seconds.
func TestShrink(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(number("BUDGET", 480))*time.Second)
	defer cancel()
	sc, name := askedScenario(t, number("SEED", 1))
	whole, err := playApart(sc)
	must(t, err)
	complaint, fails := whole.trace.Complaint("")
	if !fails {
		t.Fatalf("%s does not fail, so there is nothing to shrink. FAULTS= and NODES= must be those of the failing run", name)
	}
	fmt.Printf("%s has %d faults, and fails the check %q.\n", name, len(sc.strikes()), complaint.Subject)
	began, failing := time.Now(), make(chan *played, jobs())
	var runs atomic.Int64
	k := shrinker{jobs: jobs(), schedules: number("SCHEDULES", 8)}
	k.fails = func(c *Scenario) bool {
		runs.Add(1)
		p, err := playApart(c)
		if err != nil {
			t.Error(err)
			cancel()
		}
		if err != nil || !p.trace.Fails(complaint.Subject) {
			return false
		}
		failing <- p
		return true
	}
	smallest := whole
	k.found = func(c *Scenario) {
		for len(failing) > 0 {
			if p := <-failing; p.scenario == c {
				smallest = p
			}
		}
		fmt.Printf("%4.0f s: %d faults, %d routes, %d bystanders, %d nodes\n",
			time.Since(began).Seconds(), len(c.strikes()), len(c.Routes), len(c.Bystanders), c.Nodes)
	}
	sc = k.shrink(ctx, sc)
	fmt.Printf("%d runs in %.0f s.\n", runs.Load(), time.Since(began).Seconds())
	if ctx.Err() != nil {
		fmt.Println("The time is over; shrinking the result again may take more away.")
	}
	complaint, _ = smallest.trace.Complaint(complaint.Subject)
	dir := smallest.keep(t, name+"-shrunk")
	fmt.Printf("\n%s\n\n%s\n%s\nlook: %s/timeline.html\nkeep: cp %s integration/simulation/testdata/scenarios/NAME.json\n",
		sc.cast(), smallest.trace.Story(complaint), sc.text(), dir, filepath.Join(dir, "scenario.json"))
}
