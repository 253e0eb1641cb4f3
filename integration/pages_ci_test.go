//go:build ci

package integration

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/integration/repository"
)

// examples runs the blocks of the manual's pages on one site, with another one as its peer. Only hosts and paths are translated.
type examples struct {
	t           *testing.T
	here, there *cluster.Cluster
	dir         string
	words       *strings.Replacer
	unused      map[string][]string // blocks by page; "" once a block has been run
}

// pagesWithOwnTests have their blocks run by other tests, or are for contributors.
var pagesWithOwnTests = append([]string{
	"applications/amqp10.md", "applications/stomp.md", "benchmarks/README.md", "benchmarks/features.md", "operating/backup.md",
	"containers.md", "kubernetes.md", "operating/proxies.md", "start/first-steps.md", retriesPage, groupsPage, messagesPage,
	"operating/standby.md", "operating/altering.md", mistakesPage, topologyPage,
}, repository.ProcedurePages...)

func newExamples(t *testing.T) *examples {
	e := &examples{t: t, dir: t.TempDir(), unused: blocksOfThePages(t)}
	e.here, e.there = cluster.StartConfigured(t, 1, "mqtt.listeners.tcp.1 = "+harness.Loopback(harness.FreePort(t))), cluster.Start(t, 1)
	_, port, _ := strings.Cut(e.here.Address(1), ":")
	words := []string{
		`ConnectionParameters("localhost"`, `ConnectionParameters("127.0.0.1", ` + port,
		"http://localhost:15672", e.here.HTTPAddress(1), "/tmp/", e.dir + "/",
		"rabbitmqadmin ", "rabbitmqadmin --port " + strings.Split(e.here.HTTPAddress(1), ":")[2] + " ",
		"rabbit@old", e.here.Name(1), "rabbit@new", e.here.Name(1),
	}
	for _, host := range []string{"site-b", "b1", "b2", "old1", "old2"} {
		words = append(words, "user:password@"+host, "guest:guest@"+e.there.Address(1))
	}
	e.words = strings.NewReplacer(words...)
	return e
}

func blocksOfThePages(t *testing.T) map[string][]string {
	blocks := map[string][]string{}
	for page, text := range repository.UsersPages(t) {
		for _, m := range regexp.MustCompile("(?s)```\\w*\n(.*?)```").FindAllStringSubmatch(text, -1) {
			blocks[page] = append(blocks[page], m[1])
		}
	}
	return blocks
}

// take returns blocks of a page, counted from 0.
func (e *examples) take(page string, blocks ...int) (text string) {
	for _, block := range blocks {
		text += e.words.Replace(e.unused[page][block])
		e.unused[page][block] = ""
	}
	return text
}

func (e *examples) shell(script string, prints ...string) string {
	e.t.Helper()
	cmd := e.here.Shell("set -e\n" + script)
	cmd.Dir = e.dir
	cmd.Env = append(cmd.Env, "RABBITMQ_NODENAME="+e.here.Name(1), "PATH="+filepath.Dir(cluster.Binary(e.t))+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		e.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	harness.HasAll(e.t, string(out), prints...)
	return string(out)
}

// python starts a program, and returns what waits until it has printed a text, and ends it.
func (e *examples) python(program string) (prints func(string)) {
	ctx, cancel := context.WithTimeout(e.t.Context(), harness.Hang)
	cmd := exec.CommandContext(ctx, "/usr/bin/python3", "-uc", program) // Debian's, which has pika
	out, err := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err = harness.FirstOf(err, cmd.Start()); err != nil {
		e.t.Fatal(err)
	}
	return func(want string) {
		e.t.Helper()
		defer func() { cancel(); _ = cmd.Wait() }() // it is killed
		printed := ""
		for lines := bufio.NewScanner(out); !strings.Contains(printed, want); printed += lines.Text() + "\n" {
			if !lines.Scan() {
				e.t.Fatalf("%s printed no %q, but:\n%s", program, want, printed)
			}
		}
	}
}

func (e *examples) publish(c *cluster.Cluster, exchange, key string) {
	e.t.Helper()
	ch := harness.ChannelOf(e.t, harness.Dial(e.t, c.URI(1)))
	if err := harness.FirstOf(ch.Publish(exchange, key, false, false, amqp.Publishing{Body: []byte("x")}), ch.Close()); err != nil {
		e.t.Fatal(err)
	}
}

func (e *examples) lists(c *cluster.Cluster, text string, command ...string) {
	e.t.Helper()
	cluster.Eventually(e.t, harness.Hang, command[0]+" has "+text, func() bool { return strings.Contains(c.Ctl(1, command...), text) })
}

func (e *examples) applications() {
	setUp := e.words.Replace(`import pika
channel = pika.BlockingConnection(pika.ConnectionParameters("localhost")).channel()
channel.queue_declare("tasks", durable=True)
`)
	get := "_, properties, body = channel.basic_get('tasks')\nprint(properties.message_id, body)"
	e.python(setUp + e.take("applications/clients.md", 0, 1) + get)("order-17 b'two pizzas'")
	e.python(e.take("applications/streams.md", 0))("0 b'created'")
	e.python(e.take("applications/delayed.md", 0))("call back")
	e.shell(e.take("applications/delayed.md", 1), "amq.delayed.later\t")

	e.shell(e.take("operating/tracing.md", 0))
	traces := e.python(e.take("operating/tracing.md", 1))
	e.lists(e.here, "amq.rabbitmq.trace", "list_bindings")
	e.publish(e.here, "amq.direct", "")
	traces("publish.amq.direct b'x'")
}

func (e *examples) sites() {
	harness.DeclareQueue(e.t, e.here, 1, "orders")
	e.shell(e.take("migrating/shovels.md", 0, 1))
	e.lists(e.here, "order.#", "list_bindings")
	e.publish(e.here, "", "orders")
	e.publish(e.here, "amq.topic", "order.new")
	e.lists(e.there, "orders\t2", "list_queues", "name", "messages")
	e.here.Ctl(1, "delete_shovel", "orders-to-b")
	if err := harness.ChannelOf(e.t, harness.Dial(e.t, e.there.URI(1))).ExchangeDeclare("eu", "topic", true, false, false, false, nil); err != nil {
		e.t.Fatal(err)
	}
	e.publish(e.here, "", "orders")
	e.lists(e.here, "orders\t1", "list_queues", "name", "messages")
	e.shell(e.take("migrating/shovels.md", 2))
	e.lists(e.here, "orders\t0", "list_queues", "name", "messages") // no binding takes the message
	e.here.Ctl(1, "delete_shovel", "eu-orders")
	e.shell(e.take("migrating/by-hand.md", 3))
	e.lists(e.here, "orders\t2", "list_queues", "name", "messages")

	e.here.Ctl(1, "set_policy", "--apply-to", "queues", "ha-all", "^", `{"ha-mode":"all"}`) // as after the installation
	harness.DeclareQueue(e.t, e.here, 1, "jobs")
	for _, c := range []*cluster.Cluster{e.here, e.there} {
		if err := harness.ChannelOf(e.t, harness.Dial(e.t, c.URI(1))).ExchangeDeclare("events", "topic", true, false, false, false, nil); err != nil {
			e.t.Fatal(err)
		}
	}
	e.shell(e.take("migrating/federation.md", 0, 1) + e.take("migrating/by-hand.md", 2))
	cluster.Eventually(e.t, harness.Hang, "the three links run", func() bool {
		return strings.Count(e.here.Ctl(1, "federation_status"), "running") == 3
	})
}

func (e *examples) settings() {
	files := newAuthority(e.t, "ca").issue("server")
	paths := strings.NewReplacer("/etc/warren/ca.pem", files.CA, "/etc/warren/server.pem", files.Cert, "/etc/warren/server.key", files.Key)
	for page, block := range map[string]int{
		"operating/tls.md": 0, "operating/security.md": 2, "operating/console.md": 0, "reference/configuration.md": 0,
	} {
		if err := os.WriteFile(filepath.Join(e.dir, "example.conf"), []byte(paths.Replace(e.take(page, block))), 0o600); err != nil {
			e.t.Fatal(err)
		}
		e.shell("warren check-config --config example.conf", "is valid")
	}
	if err := os.WriteFile(filepath.Join(e.dir, "example.conf"), []byte(e.take("reference/configuration.md", 1)), 0o600); err != nil {
		e.t.Fatal(err)
	}
	e.shell("warren check-config --config example.conf", "is valid")
}

// TestExamplesOfThePages runs each block of the manual that has no test of its own.
func TestExamplesOfThePages(t *testing.T) {
	t.Parallel()
	e := newExamples(t)
	e.shell(e.take("troubleshooting.md", 0, 2)+"test -s warren-bundle.tar.gz", "warren-bundle.tar.gz")
	e.applications()
	e.sites()
	e.settings()
	e.shell(e.take("reference/http-api.md", 0), `"name":"orders"`)
	e.shell(e.take("reference/rules/changes.md", 2), `"effects":`, "user 'guest'")
	e.shell(e.take("operating/backlogs.md", 0, 1), "The queue has no consumer", "orders\ttrue")
	e.shell(e.take("operating/teams.md", 0))
	e.lists(e.here, "search\t10000000000", "list_vhosts", "name", "quota_bytes")
	e.shell(e.take("reference/limits.md", 0), "Memory")
	e.shell(e.take("applications/queues.md", 0, 1)+"rabbitmqctl list_policies", "ha-params", "message-ttl")
	e.shell(e.take("applications/queues.md", 2)+"rabbitmqctl why tasks", "sets confirm-when to stored-or-consumed")
	e.shell(e.take("migrating/by-hand.md", 0), "definitions.json")
	e.shell(e.take("applications/mqtt.md", 3))
	e.shell(e.take("operating/security.md", 0)+"rabbitmqctl list_permissions -p shop", "billing\t^billing")
	e.shell(e.take("applications/spring.md", 0)+"rabbitmqctl list_policies", "ha\t.\t")

	e.take("applications/spring.md", 1, 2, 3, 4)   // fragments of an application, which needs Java
	e.take("migrating/adopt.md", 0, 1, 2, 3, 4, 5) // TestAdoption
	e.take("applications/testing.md", 0, 1, 2)     // TestFixturesOfTheManual
	e.take("applications/mqtt.md", 0, 1, 2)        // TestMQTTPage
	e.take("operating/security.md", 1)             // TestCookieIsReplacedUnderLoad
	e.take("migrating/by-hand.md", 1)              // output
	e.take("troubleshooting.md", 1)                // output
	e.take("operating/distance.md", 0)             // output
	e.take("operating/vitals.md", 0, 1, 2)         // output
	e.take("reference/rules/changes.md", 0, 1)     // output
	for page, blocks := range e.unused {
		if left := strings.Join(blocks, ""); left != "" && !slices.Contains(pagesWithOwnTests, page) {
			t.Errorf("no test runs this of docs/%s:\n%s", page, left)
		}
	}
}
