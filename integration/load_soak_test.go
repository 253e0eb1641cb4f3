//go:build soak

package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// The tests of this file measure. They log their figures beside aims for a machine with two cores that does nothing
// else, and do not fail for them.

const fastFailover = "warren.fast_failover = true"

func confirming(t *testing.T, c *cluster.Cluster, i int) *amqp.Channel {
	_, ch := harness.ChannelTo(t, c.URI(i))
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	return ch
}

// longestConfirm publishes to q00000, one message at a time, for a second and while fault runs, and for two seconds more.
func longestConfirm(t *testing.T, ch *amqp.Channel, fault func()) (longest time.Duration) {
	over := make(chan struct{})
	timer := time.AfterFunc(time.Second, func() {
		fault()
		time.AfterFunc(2*time.Second, func() { close(over) })
	})
	defer timer.Stop()
	for {
		began := time.Now()
		d, err := ch.PublishWithDeferredConfirm("", "q00000", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
		if err != nil || !d.Wait() {
			t.Fatalf("a message is not confirmed: %v", err)
		}
		longest = max(longest, time.Since(began))
		select {
		case <-over:
			return longest
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// beside logs a time and its aim.
func beside(t *testing.T, what string, got, aim time.Duration) {
	t.Helper()
	t.Logf("%s: %v (aim: %v)", what, got.Round(time.Millisecond), aim)
}

// awaitAllMirrors returns when a node says that every queue has two synchronised mirrors.
func awaitAllMirrors(t *testing.T, c *cluster.Cluster, node, queues int) {
	url := strings.Replace(c.HTTPAddress(node), "//", "//guest:guest@", 1) + "/api/copies?page_size=1"
	for began := time.Now(); ; time.Sleep(time.Second + time.Duration(queues)*50*time.Microsecond) { // the question costs time, too
		var page struct {
			Total int `json:"total_count"`
			Items []struct{ Risk int }
		}
		_, body, _ := strings.Cut(harness.Fetch(t, http.DefaultClient, url), "{")
		if json.Unmarshal([]byte("{"+body), &page) == nil && page.Total == queues && page.Items[0].Risk == 0 { // the one most at risk is first
			return
		}
		if time.Since(began) > 10*time.Minute {
			t.Fatalf("not all queues have their mirrors: %.300s", body)
		}
	}
}

func TestPauseOfSilentMirror(t *testing.T) {
	c := cluster.Start(t, 3)
	c.Ctl(1, harness.MirrorAll...)
	leader := raftLeader(t, c, 1)
	master := leader%3 + 1
	harness.DeclareQueue(t, c, master, "q00000")
	ch := confirming(t, c, master)
	for _, silent := range []struct {
		node  int
		limit time.Duration
	}{{master%3 + 1, 250 * time.Millisecond}, {leader, 1500 * time.Millisecond}} {
		awaitAllMirrors(t, c, master, 1) // a node that was suspended may not know yet that it is out
		took := longestConfirm(t, ch, func() { c.Signal(silent.node, syscall.SIGSTOP) })
		c.Signal(silent.node, syscall.SIGCONT)
		beside(t, fmt.Sprintf("a confirm while a mirror is suspended (leads the metadata: %t)", silent.node == leader), took, silent.limit)
	}
}

// TestOverloadKeepsMirrors publishes at full speed for MINUTES= beside a process that uses a core.
func TestOverloadKeepsMirrors(t *testing.T) { keepMirrorsUnderOverload(t, cluster.Start(t, 3)) }

// TestOverloadWithFastFailover does the same with the shorter timeouts.
func TestOverloadWithFastFailover(t *testing.T) {
	keepMirrorsUnderOverload(t, cluster.StartConfigured(t, 3, fastFailover))
}

func keepMirrorsUnderOverload(t *testing.T, c *cluster.Cluster) {
	c.Ctl(1, "set_policy", "all", "^", `{"ha-mode":"all","max-length":10000}`)
	harness.DeclareQueue(t, c, 1, "q00000")
	hog := exec.CommandContext(t.Context(), "sh", "-c", "while :; do :; done")
	if err := hog.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = hog.Wait() }) // it is killed
	ch := confirming(t, c, 1)
	for end := time.Now().Add(time.Duration(harness.Number(t, "MINUTES", 10) * float64(time.Minute))); time.Now().Before(end); {
		publishForASecond(t, ch)
	}
	for line := range strings.Lines(c.Log(1) + c.Log(2) + c.Log(3)) {
		if strings.Contains(line, "holds up the queue") || strings.Contains(line, "declaring nodes down") {
			t.Error(line)
		}
	}
}

// definitionsFile writes a file with queues and bindings, each in JSON.
func definitionsFile(t *testing.T, queues, bindings []string) (file string) {
	file = filepath.Join(t.TempDir(), "queues.json")
	text := fmt.Sprintf(`{"queues":[%s],"bindings":[%s]}`, strings.Join(queues, ","), strings.Join(bindings, ","))
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// importBoundQueues creates the queues with these numbers, each with a binding to amq.topic.
func importBoundQueues(t *testing.T, c *cluster.Cluster, from, to int) {
	var queues, bindings []string
	for i := from; i < to; i++ {
		queues = append(queues, fmt.Sprintf(`{"name":"q%d","vhost":"/","durable":true}`, i))
		bindings = append(bindings, fmt.Sprintf(
			`{"source":"amq.topic","vhost":"/","destination":"q%d","destination_type":"queue","routing_key":"device.q%[1]d"}`, i))
	}
	c.Ctl(1, "import_definitions", definitionsFile(t, queues, bindings))
}

// TestVeryManyQueues takes QUEUES= mirrored queues through an import, a rest, a node's death and return, and a restart of all nodes.
func TestVeryManyQueues(t *testing.T) {
	c, queues := cluster.Start(t, 3), int(harness.Number(t, "QUEUES", 100_000))
	c.Ctl(1, "set_policy", "all", "^", `{"ha-mode":"all","ha-sync-mode":"automatic"}`) // the busy queue gets messages while a node is away
	harness.DeclareQueue(t, c, 3, "q00000")
	var all []string
	for i := 1; i < queues; i++ {
		all = append(all, fmt.Sprintf(`{"name":"q%05d","vhost":"/","durable":true,"arguments":{"x-queue-master-locator":"min-masters"}}`, i))
	}
	file := definitionsFile(t, all, nil)
	untilMirrored := func(what string, do func()) {
		began := time.Now()
		do()
		awaitAllMirrors(t, c, 1, queues)
		beside(t, what, time.Since(began), time.Minute)
	}
	untilMirrored("the import", func() { c.Ctl(1, "import_definitions", file) })
	rest := time.Duration(harness.Number(t, "REST", 120) * float64(time.Second)) // the runtime collects garbage that often
	time.Sleep(2 * rest)
	before := c.ProcessorTime(1)
	time.Sleep(rest)
	beside(t, "processor time for a second at rest", time.Duration(float64(c.ProcessorTime(1)-before)/rest.Seconds()), 50*time.Millisecond)
	t.Logf("memory at rest: %d MB (aim: 1500 MB)", c.ResidentMemory(1)/1e6)
	beside(t, "a confirm when the master's node dies", longestConfirm(t, confirming(t, c, 1), func() { c.Kill(3) }), time.Second/2)
	untilMirrored("the return of the node", func() { c.StartNode(3) })
	for i := 1; i <= c.Nodes; i++ {
		if strings.Contains(c.Log(i), "this incarnation was declared down") || strings.Contains(c.Log(i), "holds up the queue") {
			t.Errorf("%s was declared down, or dropped a mirror", c.Name(i))
		}
		c.Kill(i)
	}
	untilMirrored("the restart of all nodes", func() { c.StartNodes(1, 2, 3) })
}
