//go:build ci

package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/ctl/command/localcluster/porttest"
	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/integration/repository"
)

func TestFiftyTemporaryNodes(t *testing.T) {
	a := newDeveloper(t)
	var nodes []privateNode
	for range 50 {
		nodes = append(nodes, a.launch("exec warren server --temporary --log-level error"))
	}
	for _, n := range nodes {
		harness.OnChannel(t, n.firstLine(), func(ch *amqp.Channel) error {
			q, err := ch.QueueDeclare("orders", true, false, false, false, nil)
			if err != nil || q.Messages != 0 {
				return fmt.Errorf("%d messages: %w", q.Messages, err)
			}
			return ch.Publish("", "orders", false, false, amqp.Publishing{})
		})
	}
	for _, n := range nodes {
		n.end(syscall.SIGTERM)
	}
	a.mustHaveLeftNothing()
}

// fixtureTool returns a program of the Python environment that `make ci-test` installs.
func fixtureTool(t *testing.T, name string) string {
	t.Helper()
	program := filepath.Join(repository.Path(t), "bin", "fixtures", "bin", name)
	if _, err := os.Stat(program); err != nil {
		t.Fatalf("%v; `make bin/fixtures/installed` installs it", err)
	}
	return program
}

// fixtureOfThePage returns the manual's fixture in one language.
func fixtureOfThePage(t *testing.T, language string) string {
	t.Helper()
	page, err := os.ReadFile("../docs/applications/testing.md")
	block := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatalf("the page has no fixture in %s: %v", language, err)
	}
	return string(block[1])
}

func TestFixturesOfTheManual(t *testing.T) {
	t.Parallel()
	a := newDeveloper(t)
	program := filepath.Join(a.home, "app.test")
	if out, err := exec.Command("go", "test", "-c", "-o", program, a.write("app_test.go", fixtureOfThePage(t, "go"))).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if out := a.run(program + " -test.v"); !strings.Contains(out, "--- PASS") {
		t.Error(out)
	}
	a.run(fixtureTool(t, "pytest") + " --capture=sys " + a.write("test_app.py", fixtureOfThePage(t, "python")))
	a.mustHaveLeftNothing()
}

func TestPytestRabbitMQ(t *testing.T) {
	t.Parallel()
	bin := filepath.Dir(cluster.Binary(t))
	newDeveloper(t).run(fmt.Sprintf("PYTHONDONTWRITEBYTECODE=1 %s -p no:cacheprovider --rabbitmq-server %s/rabbitmq-server --rabbitmq-ctl %[2]s/rabbitmqctl %s",
		fixtureTool(t, "pytest"), bin, "testdata/fixtures/test_two_nodes.py"))
}

func TestPifpaf(t *testing.T) {
	t.Parallel()
	for option, nodes := range map[string]int{"": 1, "--cluster": 3} {
		const script = `rabbitmqctl -n $PIFPAF_RABBITMQ_NODENAME cluster_status && ` +
			`warren client declare orders --uri amqp://pifpaf:secret@localhost:$PIFPAF_RABBITMQ_PORT/`
		out := newDeveloper(t).run(fmt.Sprintf("%s run rabbitmq --port %d %s -- sh -c '%s'", fixtureTool(t, "pifpaf"), 5672+porttest.Offset(t), option, script))
		if strings.Count(out, "@localhost: Warren") != nodes {
			t.Errorf("pifpaf %s:\n%s", option, out)
		}
	}
}
