//go:build compare

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren/dataplane/info"
	"warren/integration/cluster"
)

// TestAdoptRabbitMQ moves three nodes of RabbitMQ to three of Warren and back, under load.
func TestAdoptRabbitMQ(t *testing.T) { adoptRabbitMQ(t) }

// TestAdoptRabbitMQThroughKills also kills nodes of both clusters on the way.
func TestAdoptRabbitMQThroughKills(t *testing.T) { adoptRabbitMQ(t, "copying", "cutting") }

func adoptRabbitMQ(t *testing.T, killWhile ...string) {
	p := startPeer(t, peerScript)
	rabbit := func(args ...string) {
		t.Helper()
		if err := run(p.command(t.Context(), "", args...)); err != nil {
			t.Fatalf("%v: %v", args, err)
		}
	}
	rabbit("ctl", "1", "set_policy", "ha", ".", everywhereInSync)
	base, _ := strconv.Atoi(peerPort)
	var uris, management []string
	for i := 1; i <= 3; i++ {
		uris = append(uris, fmt.Sprintf("amqp://guest:guest@127.0.0.1:%d", base+i))
		management = append(management, fmt.Sprintf("http://127.0.0.1:%d", base+10+i))
	}
	o := newTakeOver(t, 3, uris, management)
	o.standBeside()
	move := func(what string, backlog int, f func()) { // TestAdoptLarge measures the pause, on a machine of its own
		t.Logf("%s: at most %v without a confirm", what, o.move(what, backlog, f))
	}
	const backlog = 10_000
	o.changesFollow("first", "second", func() { move("to Warren", 0, o.forth) })
	o.changesFollow("second", "third", func() { move("back", 0, o.back) })
	move("to Warren", backlog, o.forth)
	move("back", backlog, o.back)
	for _, phase := range killWhile {
		for _, verb := range []string{"switch", "back"} {
			var dead int
			move(verb+", Warren's mover killed while "+phase, backlog, func() {
				o.interrupted(verb, phase, func(mover int) { dead = mover; o.c.Signal(mover, syscall.SIGKILL) })
			})
			o.c.StartNode(dead)
			mirrorsListed(t, o.c, dead, "long", 2)
			mirrorsListed(t, o.c, dead, "short", 2)
		}
		for _, verb := range []string{"switch", "back"} {
			master := rabbitMaster(t, management[0])
			move(verb+", RabbitMQ's master killed while "+phase, backlog, func() { o.interrupted(verb, phase, func(int) { p.kill(t, master) }) })
			rabbit("start-node", master)
			rabbitMaster(t, management[0])
		}
	}
	o.forth()
	o.finish()
	rabbit("stop")
	o.flows("switching the old cluster off", "short", "long")
}

// kill does without the script, which may take longer than a cut.
func (p *peer) kill(t *testing.T, node string) {
	text, _ := os.ReadFile(filepath.Join(p.dir, "rmq"+node, "pid")) // then it is not a number
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err == nil {
		err = syscall.Kill(pid, syscall.SIGKILL)
	}
	if err != nil {
		t.Fatalf("kill RabbitMQ's node %s: %v", node, err)
	}
}

// rabbitMaster waits until the queues have two mirrors in sync, and returns the number of the node with the master of "long".
func rabbitMaster(t *testing.T, management string) string {
	var q struct {
		Node   string
		InSync []string `json:"synchronised_slave_nodes"`
	}
	for _, name := range []string{"short", "long"} {
		cluster.Eventually(t, 3*hang, "RabbitMQ's mirrors are in sync", func() bool {
			q.InSync = nil
			return getJSON(t, management+"/api/queues/%2F/"+name, &q) && len(q.InSync) == 2
		})
	}
	return strings.TrimSuffix(strings.TrimPrefix(q.Node, "rmq"), "@localhost")
}

// interrupted begins a move, kills the command and has a fault happen in a phase, and runs the command again on another node.
func (o *takeOver) interrupted(verb, phase string, fault func(mover int)) {
	var before info.Adoption
	o.await("no client is left", func(a info.Adoption) bool { before = a; return a.Old.Known && a.Old.Clients == 0 })
	mover := o.c.Index(before.Node)
	logged := len(o.c.Log(mover))
	first := o.c.Shell("exec bin/warren adopt " + verb + " -n " + before.Node)
	if err := first.Start(); err != nil {
		o.t.Fatal(err)
	}
	o.await("messages are being copied", func(a info.Adoption) bool { return a.Withheld > 0 && a.Moved > 1000 })
	_, _ = first.Process.Kill(), first.Wait()                                                                               // it ends by the signal
	for began := time.Now(); !strings.Contains(o.c.Log(mover)[logged:], "phase="+phase); time.Sleep(2 * time.Millisecond) { // a cut is short
		if time.Since(began) > 3*hang {
			o.t.Fatalf("the move does not get to %s", phase)
		}
	}
	fault(mover)
	o.t.Log(o.c.Ctl(mover%3+1, "adopt", verb))
}
