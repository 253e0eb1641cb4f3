package simulation

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"warren/integration/simulation/trace"
)

// Each history has a process of its own. So nothing that an earlier one has left in pools and caches can change it,
// and a panic or a hang ends only that history.

// historyDir names the directory of the one history that a process plays.
const historyDir = "WARREN_HISTORY"

var players = map[string]func(*testing.T, *Scenario){
	queuesKind: play, livenessKind: play, harmlessKind: play,
	devicesKind: playDevices, adoptionKind: playAdoption, restoreKind: restoreRandomCluster, copiesKind: playCopies,
	scarcityKind: playScarcity, removalsKind: playRemovals, effectsKind: playEffects, groupsKind: playGroups,
	outcomesKind: playOutcomes, sharingKind: playSharing, workersKind: playWorkers,
}

// playHere is the test of a history's own process.
func playHere(t *testing.T, dir string) {
	sc := readScenario(t, filepath.Join(dir, "scenario.json"))
	file, err := os.Create(filepath.Join(dir, "trace.txt"))
	must(t, err)
	defer file.Close()
	must(t, fixOpenFilesLimit())
	cryptotest.SetGlobalRandom(t, sc.Seed)
	var steps func() uint64
	if startReplay != nil {
		steps = startReplay(sc.Seed<<20 ^ sc.Schedule)
	}
	synctest.Test(t, func(t *testing.T) {
		recording = &recorder{to: file, began: time.Now()}
		if sc.Kind == queuesKind {
			recording.idleLimit = time.Hour
		}
		players[sc.Kind](t, sc)
		if steps != nil { // with these totals, the hash also covers differences that leave no other line
			totals := fmt.Sprintf("the scheduler has taken %d steps, and the network has carried %d bytes", steps(), recording.carried.Load())
			recording.add(trace.Note, "", totals)
		}
	})
}

// fixOpenFilesLimit gives the process the same ulimit -n on every machine that allows it. Nodes derive their limits of
// connections from that value, and report those limits to each other.
func fixOpenFilesLimit() error {
	const openFiles = 4096 // the lowest hard limit that Linux sets by default
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return fmt.Errorf("read the limit of open files: %w", err)
	}
	limit.Cur = min(openFiles, limit.Max)
	return syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit)
}

func readScenario(t *testing.T, path string) *Scenario {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	sc, err := parseScenario(text)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return sc
}

// played is a history that has ended.
type played struct {
	scenario *Scenario
	trace    trace.Trace
	output   []byte
	cpu      time.Duration
}

// abnormal finds the cause of an end that no check of the trace explains.
var abnormal = regexp.MustCompile(`(?m)^(panic: |fatal error: |\s+\w+\.go:\d+: ).*`)

// playApart plays a scenario in a new process, for at most HANG= seconds of real time. The error says that it could
// not be played.
func playApart(sc *Scenario) (*played, error) {
	dir, err := os.MkdirTemp("", "history")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := os.WriteFile(filepath.Join(dir, "scenario.json"), sc.text(), 0o600); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(number("HANG", 600))*time.Second)
	defer cancel()
	cmd, err := historyCommand(ctx, dir)
	if err != nil {
		return nil, err
	}
	output, failed := cmd.CombinedOutput()
	text, err := os.ReadFile(filepath.Join(dir, "trace.txt"))
	if err != nil {
		return nil, fmt.Errorf("the history has not begun: %v\n%s", failed, output)
	}
	p := &played{scenario: sc, output: output, cpu: cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()}
	if p.trace, err = trace.Parse(string(text)); err != nil && failed == nil {
		return nil, err
	}
	if _, complained := p.trace.Complaint(""); failed != nil && !complained {
		last := trace.Line{Kind: trace.Failure, Text: "the history hangs; output.txt has the stacks"}
		if ctx.Err() == nil {
			last.Text = fmt.Sprintf("%s (%v)", abnormal.Find(output), failed)
		}
		last.Subject = trace.CheckOf(last.Text)
		if len(p.trace) > 0 {
			last.At = p.trace[len(p.trace)-1].At
		}
		p.trace = append(p.trace, last)
	}
	return p, nil
}

// inheritedVariables are the only environment variables that a history's process gets from its parent.
var inheritedVariables = []string{"PLANTED", "STRICT", "LOG", "GOCOVERDIR", "GORACE"}

// historyCommand returns the command that plays the scenario in dir. The process has a fixed name and environment,
// because a history must depend on nothing but its scenario. The AMQP client, for example, puts the program's name
// into each consumer tag, and the length of a tag decides when a slow link has carried it.
func historyCommand(ctx context.Context, dir string) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, "-test.run=^TestScenarios$")
	cmd.Args[0] = "history"
	if covered := flag.Lookup("test.gocoverdir").Value.String(); covered != "" {
		cmd.Args = append(cmd.Args, "-test.gocoverdir="+covered)
	}
	collector := "GOGC=400"
	if startReplay != nil {
		collector = "GOGC=off"
	}
	cmd.Dir = dir
	cmd.Env = []string{historyDir + "=.", "TMPDIR=.", "TZ=UTC", "GOMAXPROCS=1", "GOMEMLIMIT=off", collector}
	for _, name := range inheritedVariables {
		if value, set := os.LookupEnv(name); set {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) } // it prints the stacks
	return cmd, nil
}

// keep stores the history below bin/histories, and returns its directory as seen from the module's root.
func (p *played) keep(t *testing.T, name string) string {
	t.Helper()
	shown := filepath.Join("bin", "histories", name)
	dir := fromRoot(shown)
	must(t, os.MkdirAll(dir, 0o755))
	var lines []byte
	for _, l := range p.trace {
		lines = fmt.Appendln(lines, l)
	}
	for file, text := range map[string][]byte{"scenario.json": p.scenario.text(), "trace.txt": lines, "output.txt": p.output} {
		must(t, os.WriteFile(filepath.Join(dir, file), text, 0o644))
	}
	page, err := os.Create(filepath.Join(dir, "timeline.html"))
	must(t, err)
	defer page.Close()
	must(t, p.trace.Page(page, name))
	return shown
}

// fromRoot resolves a path that is relative to the module's root, where make runs.
func fromRoot(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join("..", "..", path)
}

// judged plays a scenario as a test. If it fails, the test says how to look at it.
func judged(t *testing.T, sc *Scenario, name string) *played {
	t.Helper()
	checkStrict(t)
	p, err := playApart(sc)
	must(t, err)
	t.Logf("hash %s", p.trace.Hash())
	for _, failure := range p.trace.Of(trace.Failure) {
		t.Error(failure.Text)
	}
	if t.Failed() {
		dir := p.keep(t, name)
		t.Logf("look:   %s/timeline.html\nagain:  make replay SCENARIO=%[1]s/scenario.json\n"+
			"shrink: make shrink SCENARIO=%[1]s/scenario.json", dir)
		if startReplay == nil {
			t.Log("This build has Go's own runtime, so its history was left to chance. RUNS=20 plays more of them.")
		}
	}
	return p
}
