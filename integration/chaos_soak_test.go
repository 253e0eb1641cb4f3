//go:build soak

package integration

import (
	"fmt"
	"html"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestChaos runs random failures under load for CHAOS minutes (20). CHAOS_NAMESPACES=1 puts each node into a network namespace, which needs
// root, and adds partitions. CHAOS_SEED repeats a run's choices, CHAOS_ONLY limits the failures to those with that in their name,
// CHAOS_RATE is the messages per second of each of six publishers (500). CHAOS_LOGS names a directory for the time line, and for the logs
// of a run that failed.
func TestChaos(t *testing.T) {
	seed := uint64(time.Now().UnixNano())
	if s, err := strconv.ParseUint(os.Getenv("CHAOS_SEED"), 10, 64); err == nil {
		seed = s
	}
	t.Logf("CHAOS_SEED=%d", seed)
	all := slices.Concat(failures, machineFailures)
	var c *cluster.Cluster
	if os.Getenv("CHAOS_NAMESPACES") == "" {
		c = cluster.Start(t, 3)
	} else {
		var w *cluster.Namespaces
		c, w = cluster.StartApart(t, 3)
		all = append(all, partitions(w)...)
	}
	all = slices.DeleteFunc(all, func(f failure) bool { return !strings.Contains(f.name, os.Getenv("CHAOS_ONLY")) })
	if len(all) == 0 {
		t.Fatal("CHAOS_ONLY names no failure")
	}
	x := newChaosAt(t, c, seed, time.Duration(float64(time.Second)/harness.Number(t, "CHAOS_RATE", 500)))
	var faults []period
	if dir := os.Getenv("CHAOS_LOGS"); dir != "" {
		defer func() { x.keepLogs(); x.writeTimeline(dir, faults) }()
	}
	end := time.Now().Add(time.Duration(harness.Number(t, "CHAOS", 20) * float64(time.Minute)))
	for round := 0; time.Now().Before(end) && !t.Failed(); round++ {
		if round%len(all) == 0 { // each has its turn before any comes again
			x.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		}
		x.wait(x.some(2 * time.Second))
		f, began := all[round%len(all)], time.Now()
		t.Logf("%s round %d: %s", began.Format("15:04:05.000"), round+1, f.name)
		f.do(x)
		faults = append(faults, period{began, time.Now(), f.name})
		x.settle()
	}
}

// machineFailures concern a node's disk, clock and memory.
var machineFailures = []failure{
	{"lost disk", func(x *chaos) {
		v := x.victim()
		x.kill(v)
		x.startEmpty(v)
	}},
	{"old disk", func(x *chaos) {
		v, old := x.victim(), filepath.Join(x.c.Dir, "old")
		x.kill(v)
		restore(x.t, old, x.c.DataDir(v))
		x.c.StartNode(v)
		x.settle()
		x.kill(v)
		restore(x.t, x.c.DataDir(v), old)
		x.c.StartNode(v)
	}},
	{"the clock jumps over a restart", func(x *chaos) {
		v := x.victim()
		x.kill(v)
		shiftClock(x.t, x.c, v, x.some(48*time.Hour)-24*time.Hour)
		x.c.StartNode(v)
	}},
	{"memory alarm while another is killed", func(x *chaos) {
		v := x.victim()
		short := others(x.c, v)[x.rng.IntN(2)]
		x.c.Ctl(short, "set_vm_memory_high_watermark", "absolute", "10MB")
		x.wait(x.some(2 * time.Second))
		x.kill(v)
		x.c.StartNode(v)
		x.c.Ctl(short, "set_vm_memory_high_watermark", "0.4")
	}},
}

func (x *chaos) startEmpty(node int) {
	if err := os.RemoveAll(x.c.DataDir(node)); err != nil {
		x.t.Fatal(err)
	}
	x.c.StartNode(node)
}

// partitions are the failures of the network, each also with a crash meanwhile.
func partitions(w *cluster.Namespaces) (all []failure) {
	for _, p := range []struct {
		name  string
		paths [][2]int // 0 is the victim
	}{
		{"cut off", [][2]int{{0, 1}, {1, 0}, {0, 2}, {2, 0}}},
		{"cut in one direction", [][2]int{{0, 1}, {0, 2}}},
		{"cut between two", [][2]int{{0, 1}, {1, 0}}},
	} {
		during := func(x *chaos, killed int) { // 0: nobody
			v := x.victim()
			nodes := append([]int{v}, others(x.c, v)...)
			for _, path := range p.paths {
				x.ledger.disturb(nodes[path[0]])
				defer w.Cut(nodes[path[0]], nodes[path[1]])()
			}
			x.wait(x.some(6 * time.Second))
			if killed != 0 {
				// Two survivors with a cut between them have no majority. The cluster may later continue without either one, and
				// without the acknowledgements that only it has.
				for _, path := range p.paths {
					if from, to := nodes[path[0]], nodes[path[1]]; from != killed && to != killed {
						x.ledger.disturb(from)
						x.ledger.disturb(to)
					}
				}
				x.kill(killed)
			}
			x.wait(x.some(6 * time.Second))
		}
		all = append(all, failure{p.name, func(x *chaos) { during(x, 0) }}, failure{p.name + " while one is killed", func(x *chaos) {
			v := 1 + x.rng.IntN(x.c.Nodes)
			during(x, v)
			x.c.StartNode(v)
		}})
	}
	return all
}

// timeline is what happened in a chaos test.
type timeline struct{ faults, views, stalls []period }

var viewLine = regexp.MustCompile(`(?m)^time=(\S+) level=\w+ msg="(this node's copy (?:is master|follows the master))" node=(\S+) queue=(chaos\d) .*(epoch=\d+ view=\d+)`)

// viewsIn finds in a node's log when its copies took a new place in their queues.
func viewsIn(log string) (views []period) {
	for _, m := range viewLine.FindAllStringSubmatch(log, -1) {
		if at, err := time.Parse(time.RFC3339, m[1]); err == nil {
			views = append(views, period{at, at, fmt.Sprintf("%s: %s%s, %s", m[4], m[3], strings.TrimPrefix(m[2], "this node's copy"), m[5])})
		}
	}
	return views
}

func (l *timeline) text() string {
	var lines []string
	for kind, periods := range map[string][]period{"FAULT": l.faults, "  view": l.views, "  stall": l.stalls} {
		for _, p := range periods {
			lines = append(lines, fmt.Sprintf("%s %6.1f s  %-7s %s\n", p.from.UTC().Format("2006-01-02 15:04:05.000"), p.to.Sub(p.from).Seconds(), kind, p.what))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// picture has a row for each fault, with what followed until the next.
func (l *timeline) picture() string {
	const left, top, row, second, seconds = 300, 50, 20, 16, 40
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="12">`+
		`<rect width="100%%" height="100%%" fill="white"/><text x="8" y="18">Grey: the fault, until all nodes run again. `+
		`Red: a publisher waits for confirms. Blue: a new master or mirror.</text>`, left+second*seconds, top+row*len(l.faults))
	for s := 0; s < seconds; s += 5 {
		fmt.Fprintf(&b, `<text x="%d" y="%d">%d s</text>`, left+s*second, top-6, s)
	}
	for i, f := range l.faults {
		fmt.Fprintf(&b, "\n"+`<text x="8" y="%d">%s</text>`, top+i*row+12, html.EscapeString(f.what))
		draw := func(periods []period, colour string, inset int) {
			for _, p := range periods {
				if !p.to.Before(f.from) && (i+1 == len(l.faults) || p.to.Before(l.faults[i+1].from)) {
					fmt.Fprintf(&b, `<rect x="%.0f" y="%d" width="%.0f" height="%d" fill="%s"/>`,
						left+p.from.Sub(f.from).Seconds()*second, top+i*row+inset, max(2, p.to.Sub(p.from).Seconds()*second), 16-2*inset, colour)
				}
			}
		}
		draw(l.faults[i:i+1], "#ddd", 0)
		draw(l.stalls, "#d33", 5)
		draw(l.views, "#26c", 0)
	}
	return b.String() + "</svg>\n"
}

// writeTimeline puts timeline.txt and timeline.svg into a directory.
func (x *chaos) writeTimeline(dir string, faults []period) {
	x.ledger.mu.Lock()
	l := timeline{faults: faults, stalls: slices.Clone(x.ledger.stalls)}
	x.ledger.mu.Unlock()
	for i := 1; i <= x.c.Nodes; i++ {
		l.views = append(l.views, viewsIn(x.c.Log(i))...)
	}
	if len(l.views) == 0 {
		x.t.Error("the logs name no master: adapt viewLine to them")
	}
	for name, content := range map[string]string{"timeline.txt": l.text(), "timeline.svg": l.picture()} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			x.t.Error(err)
		}
	}
}
