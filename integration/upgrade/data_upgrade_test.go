//go:build upgrade

package upgrade

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// The queues of dataOpensWhole get storedMessages each, of which the first takenMessages are consumed before the upgrade.
const (
	storedMessages = 300
	takenMessages  = 100
)

var storedQueues = map[string]amqp.Table{
	"ha.plain":    nil,
	"ha.priority": {"x-max-priority": 5},
	"single":      {"x-message-ttl": 86_400_000, "x-dead-letter-exchange": "events"},
}

// dataOpensWhole fills a cluster of an older release, ends all its nodes, and starts this build on their disks: once as they are, and once
// more after the feature flags have changed the formats.
func dataOpensWhole(t *testing.T, old string, nodes int, end func(*cluster.Cluster, int)) {
	c := cluster.StartConfiguredWith(t, nodes, "warren.metadata_snapshot_after = 16", old)
	storeDefinitions(t, c)
	storeMessages(t, c)
	cluster.Eventually(t, harness.Hang, "the metadata have a snapshot", func() bool {
		found, _ := filepath.Glob(filepath.Join(c.DataDir(1), "raft", "snapshots", "*[0-9]", "meta.json"))
		return len(found) > 0
	})
	c.Ctl(1, "add_vhost", "in-the-log")
	before := definitionsOf(t, c, old)
	for range 2 {
		var all []int
		for i := 1; i <= nodes; i++ {
			end(c, i)
			all = append(all, i)
		}
		c.StartNodes(all...)
		for queue := range storedQueues {
			cluster.Eventually(t, harness.Hang, queue+" has its messages and has lost none", func() bool {
				return strings.Join(harness.QueueColumns(c, 1, queue, "state", "messages", "messages_lost", "messages_lost_unknown"), " ") ==
					fmt.Sprintf("running %d 0 false", storedMessages-takenMessages)
			})
		}
		const builtIn = "amq.rabbitmq.trace\ttopic\ttrue\t[]\n" // which the first releases do not have
		after := strings.Replace(definitionsOf(t, c, cluster.Binary(t)), builtIn, "", 1)
		if after != strings.Replace(before, builtIn, "", 1) {
			t.Fatalf("the definitions are\n%s\nand were\n%s", after, before)
		}
		enableAllFlags(t, c)
	}
	c.Ctl(1, "authenticate_user", "app", "secret")
	harness.MirrorsListed(t, c, 1, "ha.plain", nodes-1)
	_, ch := harness.DialChannel(t, c, nodes)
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

// definitionsOf is what the lists of a binary's rabbitmqctl show.
func definitionsOf(t *testing.T, c *cluster.Cluster, binary string) (all string) {
	t.Helper()
	for _, list := range []string{
		"list_vhosts name description", "list_users", "list_permissions -p shop", "list_topic_permissions -p shop", "list_vhost_limits -p shop",
		"list_user_limits --user app", "list_global_parameters", "list_policies", "list_operator_policies",
		"list_exchanges name type durable arguments", "list_queues name durable arguments policy", "list_bindings",
	} {
		cmd := c.Shell(fmt.Sprintf(`out=$("$TOOL" ctl -n %s -s %s) && echo "$out" | sort`, c.Name(1), list))
		cmd.Env = append(cmd.Env, "TOOL="+binary)
		out, err := cmd.CombinedOutput()
		if err != nil || len(bytes.TrimSpace(out)) == 0 {
			t.Fatalf("%s: %v\n%s", list, err, out)
		}
		all += list + "\n" + string(out)
	}
	return all
}
