//go:build ci

package integration

import (
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/must"
)

const groupsPage = "applications/groups.md"

// TestGroupsPage runs the page's blocks, and asks a node without the master why a key waits.
func TestGroupsPage(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	e := &examples{t: t, here: c, dir: t.TempDir(), unused: blocksOfThePages(t), words: strings.NewReplacer()}
	e.shell(e.take(groupsPage, 0))
	e.shell(e.take(groupsPage, 1))
	harness.DeclareQueue(t, c, 2, "orders")
	harness.AwaitCopiesAt(t, c, 1, "orders", "it has two mirrors", harness.InSync(2))
	_, ch := harness.ChannelTo(t, c.URI(3))
	for _, customer := range []string{"ada", "ada", "ada", "bob"} {
		must.Succeed(t, ch.Publish("", "orders", false, false, amqp.Publishing{Headers: amqp.Table{"customer": customer}}))
	}
	must.Succeed(t, ch.Qos(10, 0, false))
	in, err := ch.Consume("orders", "worker", false, false, false, false, nil)
	must.Succeed(t, err)
	if first, second := <-in, <-in; first.Headers["customer"] != "ada" || second.Headers["customer"] != "bob" {
		t.Errorf("the worker gets %v and %v", first.Headers, second.Headers)
	}
	e.shell(e.take(groupsPage, 2), "orders\t2\t2\t1\t2", `The longest is "ada", with 2 behind a message that consumer`)

	c.Ctl(1, "add_user", "viewer", "secret")
	c.Ctl(1, "set_user_tags", "viewer", "monitoring")
	c.Ctl(1, "set_permissions", "viewer", "", "", "")
	api := c.HTTPAddress(1) + "/api/queues/%2F/orders"
	e.shell("curl -sf -u guest:guest "+api, `"groups":2`, `"groups_blocked":1`, `"messages_blocked":2`)
	e.shell("curl -sf -u guest:guest "+api+"/ring", `"key":"ada"`)
	e.shell("curl -sf -u viewer:secret "+api+"/ring >ring && ! grep ada ring && cat ring", `"key":null`)
	e.shell("curl -sf "+c.MetricsAddress(2)+"/metrics/per-object", `warren_queue_messages_blocked{queue="orders",vhost="/"} 2`)

	_, err = ch.QueueDeclare("urgent", true, false, false, false, amqp.Table{"x-max-priority": 5})
	must.Succeed(t, err)
	e.shell(`rabbitmqctl set_policy urgent '^urgent$' '{"group-by":"routing-key","group-mode":"fair"}' 2>&1`, "group-by has no effect")
	if left := strings.Join(e.unused[groupsPage], ""); left != "" {
		t.Errorf("no test runs this:\n%s", left)
	}
}
