//go:build ci

package integration

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

const retriesPage = "applications/retries.md"

// TestRetriesPage runs the page's blocks, and kills the master while the worker's message waits.
func TestRetriesPage(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	_, port, _ := strings.Cut(c.Address(1), ":")
	e := &examples{
		t: t, here: c, dir: t.TempDir(), unused: blocksOfThePages(t),
		words: strings.NewReplacer(`("localhost"`, `("127.0.0.1", `+port, "rabbitmqadmin ", "rabbitmqadmin --port "+strings.Split(c.HTTPAddress(1), ":")[2]+" "),
	}
	e.shell(e.take(retriesPage, 0))
	harness.DeclareQueue(t, c, 2, "jobs")
	harness.AwaitCopiesAt(t, c, 1, "jobs", "it has two mirrors", harness.InSync(2))
	harness.AwaitCopiesAt(t, c, 1, "failed", "it has two mirrors", harness.InSync(2))
	e.failingWorker(func() { c.Kill(2) })

	c.Ctl(1, "set_policy", "--priority", "1", "jobs", "^jobs$",
		`{"ha-mode":"all","delayed-retry-type":"all","delayed-retry-min":3600000,"delivery-limit":1}`)
	e.publish(c, "", "jobs")
	e.lists(c, "jobs\t1", "list_queues", "name", "messages")
	api := "curl -sf -u guest:guest " + c.HTTPAddress(1) + "/api/queues/%2F/jobs"
	for range 3 { // an operator's look is no attempt
		e.shell(api+`/get -d '{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}'`, `"payload":"x"`)
	}
	harness.OnChannel(t, c.URI(1), func(ch *amqp.Channel) error {
		d, _, err := ch.Get("jobs", false)
		return harness.FirstOf(err, d.Reject(true))
	})
	e.lists(c, "jobs\t1", "list_queues", "name", "messages_delayed")
	e.shell(e.take(retriesPage, 2), "jobs\t1\t0\t1", "1 message waits for a retry until")
	e.shell(api, `"messages_delayed":1`)
	e.shell(e.take(retriesPage, 3))
	e.lists(c, "jobs\t1\t0", "list_queues", "name", "messages_ready", "messages_delayed")
	if left := strings.Join(e.unused[retriesPage], ""); left != "" {
		t.Errorf("no test runs this:\n%s", left)
	}
}

// failingWorker runs the page's worker, and has a fault follow its second attempt.
func (e *examples) failingWorker(fault func()) {
	ctx, cancel := context.WithTimeout(e.t.Context(), harness.Hang)
	defer cancel()
	worker := exec.CommandContext(ctx, "/usr/bin/python3", "-uc", e.take(retriesPage, 1))
	worker.Stderr = os.Stderr
	out, err := worker.StdoutPipe()
	if err = harness.FirstOf(err, worker.Start()); err != nil {
		e.t.Fatal(err)
	}
	defer func() { cancel(); _ = worker.Wait() }() // its output is judged
	lines, before := bufio.NewScanner(out), 0.0
	for i, delay := range []float64{0, 1, 2, 4} {
		var at float64
		lines.Scan()
		e.t.Log(lines.Text())
		if _, err := fmt.Sscanf(lines.Text(), fmt.Sprint("attempt ", i+1, " at %f s"), &at); err != nil || at < before+delay-0.3 {
			e.t.Fatalf("attempt %d is not %v s after the one before: %v", i+1, delay, err)
		}
		before = at
		if i == 1 {
			e.here.Ctl(1, "list_queues") // meanwhile the mirrors hear of the attempt
			fault()
		}
	}
	lines.Scan()
	harness.HasAll(e.t, lines.Text(), "given up: delivery_limit")
}
