//go:build ci

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/must"
)

const topologyPage = "operating/topology.md"

// TestTopologyPage runs the page's commands.
func TestTopologyPage(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	e := &examples{t: t, here: c, dir: t.TempDir(), unused: blocksOfThePages(t), words: strings.NewReplacer("http://localhost:15672", c.HTTPAddress(1))}
	const obsolete = `{"arguments":{},"auto_delete":false,"durable":true,"name":"obsolete","type":"classic","vhost":"/"}`
	file := filepath.Join(e.dir, "topology.json")
	must.Succeed(t, os.WriteFile(file, []byte(`{"users":[{"name":"ci","password":"from-the-vault","tags":"administrator"}],
		"policies":[{"vhost":"/","name":"short","pattern":"^invoices","definition":{"max-length":10000}}],
		"exchanges":[{"vhost":"/","name":"orders","type":"topic"}],
		"queues":[{"vhost":"/","name":"billing"},{"vhost":"/","name":"billing.wait","arguments":{"x-message-ttl":3000}},
			{"vhost":"/","name":"invoices"},`+obsolete+`],
		"bindings":[{"vhost":"/","source":"orders","destination":"billing","destination_type":"queue","routing_key":"order.#"}]}`), 0o600))
	c.Ctl(1, "import_definitions", file)
	harness.PublishBodies(t, c, 1, "invoices", 1, 500, 10)

	login := e.take(topologyPage, 0)
	e.shell(login+e.take(topologyPage, 1), "The cluster matches the file")
	harness.DeclareQueue(t, c, 1, "of-a-client")
	edit := strings.NewReplacer(`"max-length":10000`, `"max-length":100`, `"x-message-ttl":3000`, `"x-message-ttl":10000`, "order.#", "order.paid", ","+obsolete, "")
	must.Succeed(t, os.WriteFile(file, []byte(edit.Replace(string(must.Value(os.ReadFile(file))(t)))), 0o600))

	dryRun, output, _ := strings.Cut(strings.TrimPrefix(e.take(topologyPage, 2), "$ "), "\n")
	e.shell(login+dryRun+" || echo status $?", strings.TrimSuffix(output, "…\n"), "status 65")
	harness.Holds(t, c, "invoices", 500)
	e.shell(login+e.take(topologyPage, 3), "1 added, 2 changed, 2 removed")
	harness.Holds(t, c, "invoices", 100)
	e.shell(login+dryRun, "The cluster matches the file", "and stay: 1.")
}

// TestApplyInACluster uses three nodes with mirrored queues.
func TestApplyInACluster(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, harness.MirrorAll...)
	t.Run("concurrent runs end with one of their files", func(t *testing.T) {
		for round := range 3 {
			files := []string{topologyOf("q", 20, 1000+round%2), topologyOf("q", 10, 2000), topologyOf("other", 10, 1000)}
			var runs sync.WaitGroup
			for i, file := range files {
				runs.Go(func() {
					if r := harness.Apply(t, c, i+1, file, "--prune"); r.Code != 0 && r.Code != 75 {
						t.Errorf("a run ends with %d:\n%s%s", r.Code, r.Stdout, r.Stderr)
					}
				})
			}
			runs.Wait()
			harness.ApplyEndsWith(t, 0, c, 1, files[round], "--prune")
			if out := harness.ApplyEndsWith(t, 0, c, 2, files[round], "--prune", "--dry-run"); !strings.Contains(out, "and stay: 2.") { // the policy, and guest's permissions
				t.Errorf("an object has dropped out of the list:\n%s", out)
			}
		}
	})
	t.Run("all kinds of objects are exported, applied and pruned", func(t *testing.T) {
		// The addresses become local ones, so that the shovel and the link connect to no other host.
		rich := string(must.Value(os.ReadFile("../ctl/definitions/reconcile/testdata/rich.json"))(t))
		rich = strings.NewReplacer("amqp://u:shovel-password@old.example", "amqp:///safe", "amqps://u:link-password@far.example", "amqp:///safe").Replace(rich)
		harness.ApplyEndsWith(t, 0, c, 1, rich)
		harness.ApplyEndsWith(t, 0, c, 2, rich, "--prune", "--dry-run")
		harness.ApplyEndsWith(t, 0, c, 3, c.Ctl(3, "export_definitions", "-"), "--dry-run")
		const empty = `{"vhosts":[{"name":"v"}]}`
		harness.ApplyEndsWith(t, 0, c, 2, empty, "--prune", "--accept", "routes,deletes:events,deletes:shovel: mover")
		if left := c.Ctl(1, "-s", "list_queues", "-p", "v", "name"); strings.TrimSpace(left) != "" {
			t.Errorf("these queues are left:\n%s", left)
		}
		harness.ApplyEndsWith(t, 0, c, 3, empty, "--prune", "--dry-run")
	})
	t.Run("a queue that is down is not altered, and is pruned only with consent", func(t *testing.T) {
		const file, empty = `{"queues":[{"vhost":"v","name":"lone","arguments":{%s}}]}`, `{"vhosts":[{"name":"v"}]}`
		harness.ApplyEndsWith(t, 0, c, 1, fmt.Sprintf(file, ""))
		master := c.Index(harness.NodesOf(c.Ctl(1, "-s", "list_queues", "-p", "v", "pid"))[0])
		c.Kill(master)
		other := master%3 + 1
		cluster.Eventually(t, harness.Hang, "the queue is down", func() bool {
			return strings.Contains(c.Tool("rabbitmqctl", other, "list_queues", "-p", "v", "state").Stdout, "down")
		})
		harness.HasAll(t, harness.ApplyEndsWith(t, 65, c, other, fmt.Sprintf(file, `"x-max-priority":5`)), "queue 'lone' in vhost 'v': it cannot be altered")
		harness.HasAll(t, harness.ApplyEndsWith(t, 65, c, other, empty, "--prune"), "an unknown number of messages", "--accept deletes:lone")
		harness.HasAll(t, harness.ApplyEndsWith(t, 0, c, other, empty, "--prune", "--accept", "deletes:lone"), "1 removed")
	})
}
