//go:build compare

package compare

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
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
	rabbit("ctl", "1", "set_policy", "ha", ".", harness.EverywhereInSync)
	base, _ := strconv.Atoi(peerPort)
	var uris, management []string
	for i := 1; i <= 3; i++ {
		uris = append(uris, fmt.Sprintf("amqp://guest:guest@127.0.0.1:%d", base+i))
		management = append(management, fmt.Sprintf("http://127.0.0.1:%d", base+10+i))
	}
	o := harness.NewTakeOver(t, 3, uris, management)
	o.StandBeside()
	move := func(what string, backlog int, f func()) { // TestAdoptLarge measures the pause, on a machine of its own
		t.Logf("%s: at most %v without a confirm", what, o.Move(what, backlog, f))
	}
	const backlog = 10_000
	o.ChangesFollow("first", "second", func() { move("to Warren", 0, o.Forth) })
	o.ChangesFollow("second", "third", func() { move("back", 0, o.Back) })
	move("to Warren", backlog, o.Forth)
	move("back", backlog, o.Back)
	for _, phase := range killWhile {
		for _, verb := range []string{"switch", "back"} {
			var dead int
			move(verb+", Warren's mover killed while "+phase, backlog, func() {
				o.Interrupted(verb, phase, func(mover int) { dead = mover; o.Cluster.Signal(mover, syscall.SIGKILL) })
			})
			o.Cluster.StartNode(dead)
			harness.MirrorsListed(t, o.Cluster, dead, "long", 2)
			harness.MirrorsListed(t, o.Cluster, dead, "short", 2)
		}
		for _, verb := range []string{"switch", "back"} {
			master := rabbitMaster(t, management[0])
			move(verb+", RabbitMQ's master killed while "+phase, backlog, func() { o.Interrupted(verb, phase, func(int) { p.kill(t, master) }) })
			rabbit("start-node", master)
			rabbitMaster(t, management[0])
		}
	}
	o.Forth()
	o.Finish()
	rabbit("stop")
	o.Flows("switching the old cluster off", "short", "long")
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
		cluster.Eventually(t, 3*harness.Hang, "RabbitMQ's mirrors are in sync", func() bool {
			q.InSync = nil
			return harness.GetJSON(t, management+"/api/queues/%2F/"+name, &q) && len(q.InSync) == 2
		})
	}
	return strings.TrimSuffix(strings.TrimPrefix(q.Node, "rmq"), "@localhost")
}
