package integration

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// exceptionOf is why the server closes a channel on which act is done.
func exceptionOf(t *testing.T, conn *amqp.Connection, act func(*amqp.Channel) error) *amqp.Error {
	t.Helper()
	ch := harness.ChannelOf(t, conn)
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	if err := act(ch); err != nil {
		if e, ok := err.(*amqp.Error); ok {
			return e
		}
		t.Fatal(err)
	}
	return next(t, closed, "channel.close")
}

// ipv6Listener is a line for a listener on IPv6, as RabbitMQ writes it; "" where there is no IPv6.
func ipv6Listener(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp6", "[::1]:0")
	if err != nil {
		t.Logf("no IPv6 here: %v", err)
		return ""
	}
	defer ln.Close() // nobody has connected
	return fmt.Sprintf("listeners.tcp.2 = ::1:%d", ln.Addr().(*net.TCPAddr).Port)
}

// dialSixth connects by the listener of that line, if there is one.
func dialSixth(t *testing.T, line, uri string) {
	t.Helper()
	if _, port, ok := strings.Cut(line, "::1:"); ok {
		if err := harness.Dial(t, fmt.Sprintf(uri, port)).Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestDefinitionsAtTheStart: load_definitions creates users and queues, and no guest. A node does not start with a file that cannot be
// read or that the cluster refuses.
func TestDefinitionsAtTheStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "definitions.json")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(`{"vhosts":[{"name":"/"}],"users":[{"name":"app","password":"pw","tags":"management"}],
		"permissions":[{"user":"app","vhost":"/","configure":".*","write":".*","read":".*"}],
		"queues":[{"name":"orders","vhost":"/","durable":true,"auto_delete":false,"arguments":{}}]}`)
	c := cluster.StartConfigured(t, 1, "load_definitions = "+dir)
	cluster.Eventually(t, harness.Hang, "the definitions are imported", func() bool { return strings.Contains(c.Log(1), "definitions imported") })
	conn := harness.Dial(t, "amqp://app:pw@"+c.Address(1)+"/")
	if _, err := harness.ChannelOf(t, conn).QueueDeclarePassive("orders", true, false, false, false, nil); err != nil {
		t.Error(err)
	}
	if conn, err := amqp.Dial(c.URI(1)); err == nil {
		_ = conn.Close()
		t.Error("there is a guest beside the defined users")
	}
	c.StopNode(1)
	write(`{"queues":[{"name":"q","vhost":"/nowhere","durable":true}]}`)
	c.Spawn(1)
	cluster.Eventually(t, harness.Hang, "the node ends and says why", func() bool {
		return !c.Up(1) && strings.Contains(c.Log(1), "import the definitions that load_definitions names")
	})
}

// TestListSingleActiveConsumer: on every node, list_consumers shows which consumer of a queue with a single active consumer is active,
// and who takes over.
func TestListSingleActiveConsumer(t *testing.T) {
	c := cluster.Start(t, 3)
	first, second := harness.Dial(t, c.URI(2)), harness.ChannelOf(t, harness.Dial(t, c.URI(3)))
	ch := harness.ChannelOf(t, first)
	if _, err := ch.QueueDeclare("q", true, false, false, false, amqp.Table{"x-single-active-consumer": true}); err != nil {
		t.Fatal(err)
	}
	if _, err := ch.Consume("q", "a", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := second.Consume("q", "b", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := second.QueueDeclare("plain", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := second.Consume("plain", "p", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	list := func() string {
		return c.Ctl(1, "list_consumers", "-q", "queue_name", "consumer_tag", "active", "activity_status")
	}
	for _, row := range []string{"q\ta\ttrue\tsingle_active\n", "q\tb\tfalse\twaiting\n", "plain\tp\ttrue\tup\n"} {
		if out := list(); !strings.Contains(out, row) {
			t.Errorf("no %q in\n%s", row, out)
		}
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	cluster.Eventually(t, harness.Hang, "the other one is active", func() bool { return strings.Contains(list(), "q\tb\ttrue\tsingle_active\n") })
}
