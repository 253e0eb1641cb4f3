package simulation

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/integration/simulation/trace"
)

func number(name string, usual int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return n
	}
	return usual
}

// jobs is how many histories are played at once.
func jobs() int { return max(1, number("JOBS", runtime.NumCPU())) }

// asked is the plot with a seed, and with what the variables NODES=, FAULTS= and MINUTES= say. Without NODES=, a plot
// that does not know its size has five nodes for every third seed, and three for the others.
func (p plot) asked(seed int) plot {
	p.seed, p.nodes = uint64(seed), number("NODES", cmp.Or(p.nodes, []int{5, 3, 3}[seed%3]))
	p.faults, p.span = number("FAULTS", p.faults), time.Duration(number("MINUTES", 0))*time.Minute
	return p
}

func (p plot) name() string {
	return strings.ReplaceAll(fmt.Sprint(cmp.Or(p.only, p.kind), "-", p.seed), " ", "-")
}

// eachSeed runs a subtest for so many seeds, or for SEEDS= of them from SEED= on. With -failfast, a failure ends it.
func eachSeed(t *testing.T, seeds int, test func(t *testing.T, seed int)) {
	var all errgroup.Group
	all.SetLimit(jobs())
	for i := range number("SEEDS", seeds) {
		seed := number("SEED", 1) + i
		all.Go(func() error {
			t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { test(t, seed) })
			return nil
		})
	}
	must(t, all.Wait())
}

// figures sum up histories.
type figures struct {
	histories, faults, messages int
	virtual, stall, cpu         time.Duration
	reached                     map[string]int // by limit, in how many histories
	situations                  map[string]int // the same, by situation
	plain                       int            // how many histories had the plain policies
}

func (f *figures) add(p *played) {
	f.histories++
	f.cpu += p.cpu
	if p.scenario.Plain {
		f.plain++
	}
	for i, l := range p.trace {
		switch {
		case l.Kind == trace.Fault:
			f.faults++
		case l.Kind == trace.Client && l.Text == Confirmed.String():
			f.messages++
		case l.Kind == trace.Note && l.Text == limitReached:
			f.reached[l.Subject]++
		case l.Kind == trace.Note && l.Text == situationReached:
			f.situations[l.Subject]++
		case l.Kind == trace.Served:
			stall, _ := time.ParseDuration(l.Text) // stage.serving has written it
			f.stall = max(f.stall, stall)
		}
		if i == len(p.trace)-1 {
			f.virtual += l.At
		}
	}
}

// playSeeds plays a plot with several seeds, and sums them up.
func playSeeds(t *testing.T, p plot, seeds int) figures {
	var mu sync.Mutex
	sum := figures{reached: map[string]int{}, situations: map[string]int{}}
	eachSeed(t, seeds, func(t *testing.T, seed int) {
		history := judged(t, p.asked(seed).scenario(), p.asked(seed).name())
		mu.Lock()
		defer mu.Unlock()
		sum.add(history)
	})
	t.Logf("%d histories, %.0f s of virtual time in %.1f s of processor time", sum.histories, sum.virtual.Seconds(),
		sum.cpu.Seconds())
	if !(&Scenario{Kind: p.kind}).seedAlone() {
		t.Logf("%d faults, %d confirmed messages, longest stall %.1f s", sum.faults, sum.messages, sum.stall.Seconds())
	}
	if len(sum.reached) > 0 {
		t.Logf("limits reached, and in how many histories: %v\nnot reached: %v", sum.reached, sum.unreached())
	}
	if len(sum.situations) > 0 {
		text := fmt.Sprintf("%d histories had the plain policies; situations, and how many histories reached them:", sum.plain)
		for _, situation := range slices.Sorted(maps.Keys(sum.situations)) {
			text += fmt.Sprintf("\n%5d  %s", sum.situations[situation], situation)
		}
		t.Log(text)
	}
	return sum
}

// unreached are the limits that can be made small, and that no history has reached.
func (f *figures) unreached() []string {
	return slices.DeleteFunc(smallLimitNames(), func(name string) bool { return f.reached[name] > 0 })
}

// TestHistories plays random histories. SEED= is the first, SEEDS= how many, NODES= how large the cluster is, FAULTS=
// how many faults each has, MINUTES= over how much virtual time they are spread, JOBS= how many are played at once.
func TestHistories(t *testing.T) {
	playSeeds(t, plot{kind: queuesKind, faults: 3}, 1)
}

// TestScenarios plays the scenarios in testdata, which once failed. The code has changed since, and the order of its
// goroutines with it, so each is played under SCHEDULES= of those.
func TestScenarios(t *testing.T) {
	if dir := os.Getenv(historyDir); dir != "" {
		playHere(t, dir)
		return
	}
	paths, err := filepath.Glob("testdata/scenarios/*.json")
	if err != nil || len(paths) == 0 {
		t.Fatalf("there is no scenario: %v", err)
	}
	for _, path := range paths {
		name := strings.TrimSuffix(filepath.Base(path), ".json")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sc := readScenario(t, path)
			for i := 0; i < number("SCHEDULES", 2) && !t.Failed(); i++ {
				judged(t, sc, name)
				sc.Schedule++
			}
		})
	}
}

// A route finds its queues by name, so the second queue of a name would silently get the clients of the first.
func TestQueuesOfTheRoutesHaveTheirOwnNames(t *testing.T) {
	seen := map[string]bool{}
	for _, q := range everyRoute().Queues {
		if seen[q.Name] {
			t.Errorf("two queues are named %q", q.Name)
		}
		seen[q.Name] = true
	}
}

func TestScenariosSurviveTheirFiles(t *testing.T) {
	for seed := range 60 {
		kind := []string{queuesKind, devicesKind, adoptionKind, restoreKind, queuesKind}[seed%5]
		sc := plot{kind: kind, seed: uint64(seed), nodes: 5, faults: 20}.scenario()
		if back, err := parseScenario(sc.text()); err != nil || string(back.text()) != string(sc.text()) {
			t.Fatalf("error %v for\n%s", err, sc.text())
		}
	}
	const valid = `"Kind":"queues","Nodes":3,"Routes":["single"]`
	for text, want := range map[string]string{
		`{` + valid + `,"Strom":[]}`:                                          "unknown field",
		`{` + valid + `,"Storms":[{"Strikes":[{"Fault":"flood","Node":1}]}]}`: `"flood" is no fault`,
		`{` + valid + `,"Storms":[{"Strikes":[{"Fault":"kill","Node":4}]}]}`:  "node 4 of 3",
		`{"Kind":"queues","Nodes":3,"Routes":["nowhere"]}`:                    `"nowhere" is no route`,
		`{"Kind":"queues","Nodes":3,"Routes":["pushing shovel"]}`:             "needs FarNodes",
	} {
		if _, err := parseScenario([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s gives the error %v", text, err)
		}
	}
}

// The failure that is made up here needs two faults from different storms, one route, and one of four schedules.
func TestShrinkingKeepsOnlyWhatTheFailureNeeds(t *testing.T) {
	sc := plot{kind: queuesKind, seed: 7, nodes: 5, faults: 20}.scenario()
	first, second, route := sc.Storms[1].Strikes[0].Seed, sc.Storms[len(sc.Storms)-2].Strikes[0].Seed, sc.Routes[1]
	k := shrinker{jobs: 2, schedules: 4, found: func(*Scenario) {}, fails: func(c *Scenario) bool {
		text := string(c.text())
		needs := func(part any) bool { return strings.Contains(text, fmt.Sprint(part)) }
		return needs(first) && needs(second) && needs(strconv.Quote(route)) && int(c.Schedule%4) == len(c.Storms)%4
	}}
	sc.Schedule = uint64(len(sc.Storms))
	got := k.shrink(context.Background(), sc)
	strikes := got.strikes()
	if !k.fails(got) || len(strikes) != 2 || len(got.Routes) != 1 || len(got.Bystanders) > 0 || got.Nodes != 3 ||
		strikes[0].Operator || strikes[1].Operator {
		t.Errorf("what is left is\n%s", got.text())
	}
}
