package upgrade

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }

// releases returns the commits of testdata/releases.txt, oldest first.
func releases(t *testing.T) []string {
	list, err := os.ReadFile(filepath.Join("..", "testdata", "releases.txt"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(string(list))
}

func build(t *testing.T, release string) string {
	return cluster.Build(t, cluster.SourcesOf(t, release), "./ctl/warren")
}

// The storedQueues get storedMessages each, of which the first takenMessages are consumed before the upgrade.
const (
	storedMessages = 300
	takenMessages  = 100
)

var storedQueues = map[string]amqp.Table{
	"ha.plain":    nil,
	"ha.priority": {"x-max-priority": 5},
	"single":      {"x-message-ttl": 86_400_000, "x-dead-letter-exchange": "events"},
}

// startOld starts a cluster of an older release, which its own tools steer.
func startOld(t *testing.T, nodes int, configuration, old string) *cluster.Cluster {
	c := cluster.StartConfiguredWith(t, nodes, configuration, old)
	c.UseTools(old)
	return c
}

// install gives nodes a binary for their next start, and takes that binary's tools.
func install(c *cluster.Cluster, binary string, nodes ...int) {
	for _, i := range nodes {
		c.Install(i, binary)
	}
	c.UseTools(binary)
}

// awaitStored waits until node 1 lists the messages that storeMessages has left.
func awaitStored(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	for queue := range storedQueues {
		awaitWhole(t, c, queue, storedMessages-takenMessages)
	}
}

func awaitWhole(t *testing.T, c *cluster.Cluster, queue string, messages int) {
	t.Helper()
	cluster.Eventually(t, harness.Hang, queue+" has its messages and has lost none", func() bool {
		return strings.Join(harness.QueueColumns(c, 1, queue, "state", "messages", "messages_lost", "messages_lost_unknown"), " ") ==
			fmt.Sprintf("running %d 0 false", messages)
	})
}

// takeAllStored consumes and compares the messages that storeMessages has left.
func takeAllStored(t *testing.T, c *cluster.Cluster, node int) {
	t.Helper()
	_, ch := harness.DialChannel(t, c, node)
	for queue := range storedQueues {
		takeStored(t, ch, queue, takenMessages, storedMessages)
	}
}

func storeDefinitions(t *testing.T, c *cluster.Cluster) {
	for _, command := range [][]string{
		{"add_vhost", "shop", "--description", "the shop"}, {"add_user", "app", "secret"}, {"set_user_tags", "app", "monitoring"},
		{"set_permissions", "-p", "shop", "app", "^app", ".*", "^(?!secret).*"},
		{"set_topic_permissions", "-p", "shop", "app", "amq.topic", "^w", "^r"},
		{"set_vhost_limits", "-p", "shop", `{"max-queues":9}`}, {"set_user_limits", "app", `{"max-connections":7}`},
		{"set_global_parameter", "region", `"north"`},
		{"set_policy", "ha", `^ha\.`, `{"ha-mode":"all","ha-sync-mode":"automatic"}`},
		{"set_operator_policy", "cap", "^single$", `{"max-length":1000}`},
	} {
		c.Ctl(1, command...)
	}
	conn, ch := harness.DialChannel(t, c, 1)
	defer conn.Close()
	err := harness.FirstOf(ch.ExchangeDeclare("events", "topic", true, false, false, false, amqp.Table{"alternate-exchange": "amq.fanout"}),
		ch.ExchangeBind("events", "", "amq.headers", false, amqp.Table{"x-match": "any", "kind": int64(7)}))
	for queue, args := range storedQueues {
		_, declared := ch.QueueDeclare(queue, true, false, false, false, args)
		err = harness.FirstOf(err, declared, ch.QueueBind(queue, "stored.#", "events", false, nil))
	}
	if err != nil {
		t.Fatal(err)
	}
	harness.MirrorsListed(t, c, 1, "ha.plain", c.Nodes-1)
	harness.MirrorsListed(t, c, 1, "ha.priority", c.Nodes-1)
}

// storedMessage is message i. Priorities fall, so that all queues deliver in one order. The last message is large enough for a file of its own.
func storedMessage(i int) amqp.Publishing {
	size := 1 + 37*i
	if i == storedMessages-1 {
		size = 17 << 20
	}
	return amqp.Publishing{
		DeliveryMode: amqp.Persistent, Priority: uint8(5 - 5*i/storedMessages), MessageId: fmt.Sprint(i), ContentType: "text/plain",
		Headers: amqp.Table{"number": int32(i)}, Body: bytes.Repeat([]byte{byte(i)}, size),
	}
}

func storeMessages(t *testing.T, c *cluster.Cluster) {
	conn, ch := harness.DialChannel(t, c, 1)
	defer conn.Close()
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	for i := range storedMessages {
		if i == storedMessages-1 { // the confirm of the last message comes when the removals before it are on disk
			for queue := range storedQueues {
				takeStored(t, ch, queue, 0, takenMessages)
			}
		}
		if d, err := ch.PublishWithDeferredConfirm("events", "stored.key", false, false, storedMessage(i)); err != nil || !d.Wait() {
			t.Fatalf("message %d is not confirmed: %v", i, err)
		}
	}
}

// takeStored consumes the messages from first up to end, and compares them with what was published.
func takeStored(t *testing.T, ch *amqp.Channel, queue string, first, end int) {
	t.Helper()
	for i := first; i < end; i++ {
		got, ok, err := ch.Get(queue, false)
		want := storedMessage(i)
		if !ok || got.MessageId != want.MessageId || got.Priority != want.Priority || got.ContentType != want.ContentType ||
			got.Headers["number"] != int32(i) || got.Exchange != "events" || got.RoutingKey != "stored.key" || !bytes.Equal(got.Body, want.Body) {
			size := len(got.Body)
			got.Body = nil
			t.Fatalf("%s: want message %d, got %+v with %d bytes (%v)", queue, i, got, size, err)
		}
		if err := got.Ack(false); err != nil {
			t.Fatal(err)
		}
	}
}
