//go:build ci

package integration

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// The parts of a node put their lines into their categories, and set_log_level reaches all of them.
func TestLogCategoriesOfANode(t *testing.T) {
	t.Parallel()
	dir, conf := t.TempDir(), "log.channel.level = debug\nlog.connection.level = warning\n"
	for _, category := range []string{"connection", "channel", "queue", "mirroring", "federation", "ra"} {
		conf += "log." + category + ".file = " + filepath.Join(dir, category) + "\n"
	}
	c := cluster.StartConfigured(t, 1, conf)
	read := func(category string) string {
		text, _ := os.ReadFile(filepath.Join(dir, category)) // a file that is missing lacks the line
		return string(text)
	}
	conn := harness.Dial(t, c.URI(1))
	exceptionOf(t, conn, func(ch *amqp.Channel) error { return ch.QueueBind("absent", "", "amq.direct", false, nil) })
	if strings.Contains(read("connection"), "connection opened") {
		t.Errorf("the level of connections is not applied:\n%s", read("connection"))
	}
	c.Ctl(1, "set_log_level", "debug")
	c.Ctl(1, "set_parameter", "federation-upstream", "up", `{"uri":"amqp:///absent"}`)
	c.Ctl(1, "set_policy", "federated", "^q$", `{"federation-upstream":"up"}`)
	idle := amqp.Table{"x-queue-type": "quorum", "x-max-in-memory-length": 1}
	if _, err := harness.ChannelOf(t, harness.Dial(t, c.URI(1))).QueueDeclare("q", true, false, false, false, idle); err != nil {
		t.Fatal(err)
	}
	for category, want := range map[string]string{
		"connection": "connection opened", "channel": "no queue 'absent'", "mirroring": "this node's copy is master",
		"queue": "queue setting has no effect", "federation": `component="federated queue"`, "ra": "forming a cluster",
	} {
		cluster.Eventually(t, harness.Hang, "the file of "+category+" has "+want, func() bool {
			return strings.Contains(read(category), want)
		})
		if category != "ra" && strings.Contains(c.Log(1), want) {
			t.Errorf("the main log has %q, too", want)
		}
	}
}

func TestReverseLookups(t *testing.T) {
	t.Parallel()
	names, err := net.LookupAddr("127.0.0.1")
	if err != nil {
		t.Fatalf("the hosts file has no name for the loopback address: %v", err)
	}
	name := strings.TrimSuffix(names[0], ".")
	c := cluster.StartConfigured(t, 1, "reverse_dns_lookups = true")
	harness.Dial(t, c.URI(1)) // guest may only connect through the loopback interface
	got := strings.Split(strings.TrimSpace(c.Ctl(1, "-s", "list_connections", "peer_host", "host", "name")), "\t")
	if len(got) != 3 || got[0] != name || got[1] != name || strings.Count(got[2], name+":") != 2 {
		t.Errorf("the connection is listed as %q, want the name %s", got, name)
	}
}
