//go:build ci

package integration

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/integration/repository"
	"warren/integration/simulation/overlay"
	"warren/metadata/detector"
)

// deadlockSource makes SIGUSR1 start a reader of the metadata that never returns. The state machine then waits for its lock at the next
// command, and all other readers wait behind the state machine.
const deadlockSource = `package server

import ("os"; "os/signal"; "syscall"; "warren/dataplane/broker"; "warren/metadata/state")

func deadlockAtSignal(n *broker.Node) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1)
	<-signals
	n.View(func(*state.State) { println("the metadata are blocked"); select {} })
}
`

// buildWithDeadlock builds Warren with deadlockSource. The checkout is not changed.
func buildWithDeadlock(t *testing.T) (binary string) {
	const place = "a := &adapter{cfg: cfg, n: n, addEvent: rec.Add}"
	path := repository.Path(t, "ctl", "server", "application.go")
	source, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(source), place) {
		t.Fatalf("%s lacks %q: %v", path, place, err)
	}
	flag, err := overlay.Files{
		path: strings.Replace(string(source), place, place+"; go deadlockAtSignal(n)", 1),
		repository.Path(t, "ctl", "server", "deadlock.go"): deadlockSource,
	}.Write(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return cluster.Build(t, repository.Path(t), "./ctl/warren", flag)
}

func TestLeaderWhoseStateMachineHangs(t *testing.T) {
	t.Parallel()
	c := cluster.StartWith(t, 3, buildWithDeadlock(t))
	hung := raftLeader(t, c, 1)
	rest := others(c, hung)
	c.Ctl(hung, "set_policy", "ha", ".", `{"ha-mode":"all"}`)
	harness.DeclareQueue(t, c, hung, "q")
	harness.AwaitCopiesAt(t, c, rest[0], "q", "has its master on the leader, and two mirrors", func(k harness.Copies) bool {
		return k.Master == hung && harness.InSync(2)(k)
	})
	harness.PublishBodies(t, c, rest[0], "q", 1, 100, 0)
	client, _ := harness.DialChannel(t, c, hung)

	c.Signal(hung, syscall.SIGUSR1)
	cluster.Eventually(t, harness.Hang, "the reader blocks", func() bool { return strings.Contains(c.Log(hung), "the metadata are blocked") })
	began := time.Now()
	for _, i := range rest {
		harness.DeclareQueue(t, c, i, "new on "+c.Name(i))
	}
	harness.AwaitCopiesAt(t, c, rest[0], "q", "fails over", func(k harness.Copies) bool { return k.Master != hung })
	harness.PublishBodies(t, c, rest[0], "q", 101, 150, 0)
	harness.PublishBodies(t, c, rest[1], "q", 151, 200, 0)
	took := time.Since(began)
	t.Logf("the other nodes serve after %v", took)
	if took > 15*time.Second {
		t.Errorf("the other nodes serve only after %v", took)
	}
	if got := harness.TakeReady(t, c, rest[1], "q", 0); !slices.Equal(got, harness.Numbers(1, 200)) {
		t.Errorf("the queue has %v", got)
	}

	cluster.Eventually(t, harness.Hang, "the hung node closes its client", client.IsClosed)
	for _, check := range []string{"ping", "check_running", "check_ready"} {
		if r := c.Tool("rabbitmq-diagnostics", hung, check); r.Code == 0 || !strings.Contains(r.Stdout+r.Stderr, detector.Hangs) {
			t.Errorf("%s: %+v", check, r)
		}
	}
	for _, check := range []string{"is-in-service", "virtual-hosts"} {
		status, body := harness.HTTPAPI(t, c, hung, "GET", "health/checks/"+check, "")
		if status != http.StatusServiceUnavailable || !strings.Contains(body, detector.Hangs) {
			t.Errorf("%s: %d %s", check, status, body)
		}
	}
	if dumps := strings.Count(c.Log(hung), " < server.deadlockAtSignal deadlock.go:"); dumps != 1 {
		t.Errorf("the log has the blocking reader's stack %d times:\n%s", dumps, c.LogTail(hung, 10))
	}

	c.Ctl(hung, "shutdown")
	cluster.Eventually(t, harness.Hang, "the hung node ends", func() bool { return !c.Runs(hung) })
	c.StartNode(hung)
	harness.AwaitCopiesAt(t, c, hung, "q", "has two mirrors again", harness.InSync(2))
}
