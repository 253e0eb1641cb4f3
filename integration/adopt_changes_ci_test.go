//go:build ci

package integration

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/must"
)

func mentions(t *testing.T, text string, all ...string) {
	t.Helper()
	for _, want := range all {
		if absent, negated := strings.CutPrefix(want, "!"); strings.Contains(text, absent) == negated {
			t.Errorf("want %q in:\n%s", want, text)
		}
	}
}

// TestAdoptionFollowsTheOldCluster: deletions, shovels, a move that is called off, a queue that cannot move, and an old cluster that dies.
func TestAdoptionFollowsTheOldCluster(t *testing.T) {
	t.Parallel()
	old, c := cluster.Start(t, 1), cluster.StartConfigured(t, 2, "max_message_size = 4096")
	declare := func(ch *amqp.Channel, name string, autoDelete bool, args amqp.Table) error {
		_, err := ch.QueueDeclare(name, true, autoDelete, false, false, args)
		return err
	}
	harness.OnChannel(t, old.URI(1), func(ch *amqp.Channel) (err error) {
		for _, name := range []string{"in", "out", "gone", "changed", "long", "big"} {
			err = harness.FirstOf(err, declare(ch, name, false, nil))
		}
		return err
	})
	old.Ctl(1, "add_user", "left", "secret")
	old.Ctl(1, "add_vhost", "closed")
	old.Ctl(1, "set_permissions", "-p", "closed", "guest", ".*", ".*", ".*")
	old.Ctl(1, "set_policy", "cap", "^long$", `{"max-length":1}`)
	old.Ctl(1, "set_parameter", "shovel", "relay", `{"src-uri":"amqp://","src-queue":"in","dest-uri":"amqp://","dest-queue":"out"}`)
	c.Ctl(1, "set_policy", "own", "^none$", `{"max-length":1}`)
	wrong := c.Tool("rabbitmqctl", 1, "adopt", strings.Replace(old.URI(1), ":guest", ":wrong", 1), "--management", old.HTTPAddress(1))
	mentions(t, wrong.Stderr, "password is wrong")
	c.Ctl(1, "adopt", "start", old.URI(1), "--management", old.HTTPAddress(1))
	mentions(t, c.Ctl(1, "list_queues", "pid"), "rabbit1@", "rabbit2@")

	old.Ctl(1, "delete_user", "left")
	old.Ctl(1, "delete_vhost", "closed")
	old.Ctl(1, "clear_policy", "cap")
	old.Ctl(1, "delete_queue", "gone")
	old.Ctl(1, "delete_queue", "changed")
	harness.OnChannel(t, old.URI(1), func(ch *amqp.Channel) error {
		err := harness.FirstOf(declare(ch, "changed", false, amqp.Table{"x-max-priority": int32(3)}), declare(ch, "temporary", true, nil),
			ch.Publish("", "temporary", false, false, amqp.Publishing{}), ch.Publish("", "big", false, false, amqp.Publishing{Body: make([]byte, 5000)}))
		return err
	})
	harness.OnChannel(t, old.URI(1), func(ch *amqp.Channel) error { harness.PublishNumbers(t, ch, "long", 3000); return nil })
	mentions(t, c.Tool("rabbitmqctl", 1, "adopt", "switch").Stderr, "temporary (--accept temporary-queues)")
	r := c.Tool("rabbitmqctl", 1, "adopt", "switch", "--accept", "temporary-queues")
	mentions(t, r.Stdout+r.Stderr, "served by Warren", `3000      3000         0  "long"`, "queue 'big' (1 left)", "5000 bytes")
	if r.Code == 0 {
		t.Error("the switch succeeds although a message is left")
	}
	mentions(t, c.Ctl(1, "export_definitions", "-"), `!"left"`, `!"closed"`, `!"cap"`, `!"gone"`, `"own"`, "x-max-priority")
	mentions(t, old.Ctl(1, "list_parameters"), "!relay")
	old.Ctl(1, "purge_queue", "big")
	old.Ctl(1, "delete_queue", "temporary")
	c.Ctl(2, "adopt", "switch")

	mentions(t, c.Ctl(1, "adopt", "back"), "shovel 'relay' runs in the old cluster again")
	harness.OnChannel(t, c.URI(1), func(ch *amqp.Channel) error { harness.PublishNumbers(t, ch, "in", 5); return nil })
	harness.CheckNumbers(t, old, "out", 5, 0)
	callSwitchOff(t, old, c)
	loseOldCluster(t, old, c)
}

// holdSwitch begins a switch, which waits for the end of a memory alarm.
func holdSwitch(t *testing.T, c *cluster.Cluster) {
	c.Ctl(1, "set_disk_free_limit", "1000000GB") // the switch stands still as soon as it copies
	begun := c.Shell("exec bin/warren adopt switch -n " + c.Name(1))
	if err := begun.Start(); err != nil {
		t.Fatal(err)
	}
	cluster.Eventually(t, harness.Hang, "messages are being copied", func() bool {
		var all []info.Adoption
		return harness.GetJSON(t, c.HTTPAddress(1)+"/api/adoptions", &all) && all[0].Phase == "copying"
	})
	_, _ = begun.Process.Kill(), begun.Wait() // it ends by the signal
}

func callSwitchOff(t *testing.T, old, c *cluster.Cluster) {
	holdSwitch(t, c)
	c.Tool("rabbitmqctl", 1, "adopt", "back", "--timeout", "1")
	c.Ctl(1, "set_disk_free_limit", "50MB")
	mentions(t, c.Ctl(1, "adopt", "back"), "served by the old cluster")
	harness.CheckNumbers(t, old, "long", 3000, 1000)
}

func loseOldCluster(t *testing.T, old, c *cluster.Cluster) {
	old.Kill(1)
	cluster.Eventually(t, harness.Hang, "the node says that it refuses clients", func() bool {
		var overview struct {
			Refusing []string `json:"warren_refusing_vhosts"`
		}
		status, ready := harness.HTTPAPI(t, c, 2, "GET", "health/checks/ready-to-serve-clients", "") // no other node does better
		return status == http.StatusOK && strings.Contains(ready, "cannot reach the old cluster") &&
			harness.GetJSON(t, c.HTTPAddress(2)+"/api/overview", &overview) && len(overview.Refusing) == 1
	})
	c.Ctl(1, "adopt", "finish", "--force")
	mentions(t, c.Ctl(1, "list_parameters"), "!relay")
}

// TestHTTPCarriesBytes: the HTTP API gets and moves messages that client libraries change or cannot read.
func TestHTTPCarriesBytes(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	post := func(path, body string) string {
		answer, err := http.Post(strings.Replace(c.HTTPAddress(1), "//", "//guest:guest@", 1)+"/api/queues/%2F/"+path, "application/json", strings.NewReader(body))
		must.Succeed(t, err)
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		must.Succeed(t, err)
		return string(text)
	}
	nc, err := net.Dial("tcp", c.Address(1))
	must.Succeed(t, err)
	conn, err := amqpclient.Connect(nc, amqpclient.Login{VHost: "/", User: "guest", Password: "guest", Mechanisms: []string{"PLAIN"}})
	must.Succeed(t, err)
	defer conn.Close(harness.Hang)
	ch, err := conn.Channel()
	must.Succeed(t, harness.FirstOf(err, ch.Confirm()))
	for _, name := range []string{"from", "to"} {
		_, err = ch.QueueDeclare(door.QueueDeclare{Name: name, Durable: true})
		must.Succeed(t, err)
	}
	all := bridgetest.Awkward()[:5] // a client cannot send the last
	for _, properties := range all {
		must.Succeed(t, ch.Publish(amqpclient.Content{RoutingKey: "from", Properties: properties}, false))
		_, err = ch.AwaitVerdict(t.Context())
		must.Succeed(t, err)
	}
	mentions(t, post("from/get", `{"count":5,"ackmode":"ack_requeue_true","encoding":"auto"}`), `"cluster_id":""`, `"priority":0`, `"ids":[1,1,`, `"deep":[[[`)
	mentions(t, post("from/move", `{"to":"to"}`), `"moved":5`)
	for i, want := range all {
		d, _, err := ch.Get("to")
		must.Succeed(t, err)
		if !bytes.Equal(d.Properties, want) {
			t.Errorf("message %d: got %.80q, want %.80q", i, d.Properties, want)
		}
	}
}

// TestSwitchThatStandsStill: a queue does not expire with the messages that have arrived, and rights that are taken away stay away.
func TestSwitchThatStandsStill(t *testing.T) {
	t.Parallel()
	old, c := cluster.Start(t, 1), cluster.Start(t, 1)

	for _, user := range []string{"deleted", "barred", "late"} {
		old.Ctl(1, "add_user", user, "secret")
		old.Ctl(1, "set_permissions", user, ".*", ".*", ".*")
	}
	harness.OnChannel(t, old.URI(1), func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare("long", true, false, false, false, nil)
		harness.PublishNumbers(t, ch, "long", 3000)
		return err
	})
	start := []string{"adopt", "start", old.URI(1), "--management", old.HTTPAddress(1)}
	c.Ctl(1, start...)
	holdSwitch(t, c)

	c.Ctl(1, "set_policy", "brief", "^long$", `{"expires":1000}`)
	old.Ctl(1, "delete_user", "deleted")
	mentions(t, c.Ctl(1, start...), "user 'deleted'")
	old.Ctl(1, "clear_permissions", "barred")
	old.Ctl(1, "change_password", "late", "other")
	old.Ctl(1, "set_policy", "new", "^none$", `{"max-length":1}`)
	c.Ctl(1, "add_vhost", "apart")
	c.Ctl(1, "set_permissions", "-p", "apart", "guest", ".*", ".*", ".*")
	harness.OnChannel(t, strings.TrimSuffix(c.URI(1), "/")+"/apart", func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare("unused", true, false, false, false, amqp.Table{"x-expires": int32(2000)})
		return err
	})
	cluster.Eventually(t, harness.Hang, "a queue with a longer time has expired", func() bool {
		return !strings.Contains(c.Ctl(1, "list_queues", "-p", "apart"), "unused")
	})
	mentions(t, c.Ctl(1, "list_queues", "name"), "long")
	c.Ctl(1, "clear_policy", "brief")

	c.Ctl(1, "set_disk_free_limit", "50MB")
	mentions(t, c.Ctl(1, "adopt", "switch"), "permissions of user 'barred'")
	mentions(t, c.Ctl(1, "list_permissions")+c.Ctl(1, "list_policies"), "!deleted", "!barred", "late", "^none$")
	c.Ctl(1, "authenticate_user", "late", "other")
	c.Ctl(1, "set_policy", "brief", "^long$", `{"expires":200000}`)
	old.Ctl(1, "set_policy", "brief", "^long$", `{"expires":200000}`)
	mentions(t, c.Tool("rabbitmqctl", 1, "adopt", "back").Stderr, "lets these queues expire")
	harness.CheckNumbers(t, c, "long", 3000, 1000)
}

func TestUserOfTwoVirtualHostsFollowsTheOldCluster(t *testing.T) {
	t.Parallel()
	old, c := cluster.Start(t, 1), cluster.Start(t, 1)
	old.Ctl(1, "add_vhost", "other")
	old.Ctl(1, "add_user", "app", "secret")
	for _, vhost := range []string{"/", "other"} {
		old.Ctl(1, "set_permissions", "-p", vhost, "app", ".*", ".*", ".*")
		old.Ctl(1, "set_permissions", "-p", vhost, "guest", ".*", ".*", ".*")
	}
	start := []string{"adopt", "start", old.URI(1), "--management", old.HTTPAddress(1)}
	c.Ctl(1, start...)
	old.Ctl(1, "set_user_tags", "app", "policymaker")
	old.Ctl(1, "set_user_limits", "app", `{"max-connections":0}`)
	c.Ctl(1, "adopt", "switch", "--vhost", "/")
	c.Ctl(1, "adopt", "finish", "--vhost", "/")
	account := func() string { return c.Ctl(1, "list_users") + c.Ctl(1, "list_user_limits", "--user", "app") }
	mentions(t, account(), "policymaker", "max-connections")
	old.Ctl(1, "set_user_tags", "app")
	old.Ctl(1, "clear_user_limits", "app", "all")
	c.Ctl(1, append(start, "--vhost", "other")...)
	mentions(t, account(), "!policymaker", "!max-connections")
}

// One user is deleted in the old cluster and put back as he was. Another is new there, and is deleted in Warren after the first switch.
func TestSecondSwitchKnowsWhatTheFirstDidToUsers(t *testing.T) {
	t.Parallel()
	old, c := cluster.Start(t, 1), cluster.Start(t, 1)
	old.Ctl(1, "add_vhost", "other")
	permit := func(user string, vhosts ...string) {
		for _, vhost := range vhosts {
			old.Ctl(1, "set_permissions", "-p", vhost, user, ".*", ".*", ".*")
		}
	}
	permit("guest", "other")
	hash := strings.TrimSpace(old.Ctl(1, "hash_password", "-q", "secret"))
	add := func(user string) {
		old.Ctl(1, "add_user", "--pre-hashed-password", user, hash)
		permit(user, "/", "other")
	}
	add("returner")
	c.Ctl(1, "adopt", "start", old.URI(1), "--management", old.HTTPAddress(1))
	old.Ctl(1, "delete_user", "returner")
	add("newcomer")
	c.Ctl(1, "adopt", "switch", "--vhost", "/")
	mentions(t, c.Ctl(1, "list_users"), "!returner", "newcomer")
	add("returner")
	c.Ctl(1, "delete_user", "newcomer")
	c.Ctl(1, "adopt", "switch", "--vhost", "other")
	mentions(t, c.Ctl(1, "list_users"), "returner", "!newcomer")
}
