package integration

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// toolStep is a command line, with its exit status and a part of what it prints.
type toolStep struct {
	line   string
	status int
	prints string
}

func runToolSteps(t *testing.T, c *cluster.Cluster, steps []toolStep) {
	t.Helper()
	for _, s := range steps {
		words := strings.Fields(s.line)
		if got := c.Tool(words[0], 1, words[1:]...); got.Code != s.status || !strings.Contains(got.Stdout+got.Stderr, s.prints) {
			t.Errorf("%s: exit %d\n%s%swant exit %d and %q", s.line, got.Code, got.Stdout, got.Stderr, s.status, s.prints)
		}
	}
}

// What scripts parse of rabbitmqadmin's output, and the firehose through the HTTP API.
func TestRabbitmqadminAndTracing(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	port := c.HTTPAddress(1)[strings.LastIndexByte(c.HTTPAddress(1), ':')+1:]
	admin := func(line, want string) {
		t.Helper()
		out, _ := exec.Command(filepath.Join(filepath.Dir(cluster.Binary(t)), "rabbitmqadmin"),
			strings.Fields("-H 127.0.0.1 -P "+port+" "+line)...).CombinedOutput()
		if !regexp.MustCompile(want).Match(out) {
			t.Errorf("rabbitmqadmin %s printed %s, want %s", line, out, want)
		}
	}
	admin("-f raw_json show overview", `^\[\{.*"management_version"`)
	admin("get queue=absent", "Not found")
	admin("declare vhost name=/ tracing=true", "vhost declared")

	request, err := http.NewRequestWithContext(t.Context(), "GET", c.HTTPAddress(1)+"/api/trace/%2F", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.SetBasicAuth("guest", "guest")
	answer, err := (&http.Client{Timeout: harness.Hang}).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	admin("publish routing_key=nobody payload=hello", "NOT routed")
	lines := bufio.NewScanner(answer.Body)
	for lines.Scan() && !strings.HasPrefix(lines.Text(), "data:") {
	}
	if got := lines.Text(); !strings.Contains(got, `"routing_key":"publish."`) || !strings.Contains(got, `"payload":"hello"`) {
		t.Errorf("the trace has %q (%v, status %d)", got, lines.Err(), answer.StatusCode)
	}
}

// The first client that finds the port open logs in with a password from the definitions, and finds their last queue.
func TestDefinitionsComeBeforeClients(t *testing.T) {
	t.Parallel()
	var queues []string
	for i := range 300 {
		queues = append(queues, fmt.Sprintf(`{"name":"q%d","vhost":"/","durable":true}`, i))
	}
	file := filepath.Join(t.TempDir(), "definitions.json")
	text := `{"vhosts":[{"name":"/"}],"users":[{"name":"app","password":"pw","tags":""}],
		"permissions":[{"user":"app","vhost":"/","configure":".*","write":".*","read":".*"}],"queues":[` + strings.Join(queues, ",") + `]}`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c := cluster.StartConfigured(t, 1, "load_definitions = "+file)
	log := c.Log(1)
	if imported, serving := strings.Index(log, "definitions imported"), strings.Index(log, "serving AMQP"); imported < 0 || serving < imported {
		t.Errorf("the port was opened before the import had ended:\n%s", log)
	}
	if _, err := harness.ChannelOf(t, harness.Dial(t, "amqp://app:pw@"+c.Address(1)+"/")).QueueDeclarePassive("q299", true, false, false, false, nil); err != nil {
		t.Error(err)
	}
}
