//go:build ci

package integration

import (
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door/mqtt/packet"
	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestAdoptionNamesAllObstaclesAtOnce(t *testing.T) {
	t.Parallel()
	old, c := harness.StartFleet(t, 1, ""), cluster.Start(t, 1)
	old.Ctl(1, "add_vhost", "shop")
	old.Ctl(1, "set_permissions", "-p", "shop", "guest", ".*", ".*", ".*")
	for _, uri := range []string{old.URI(1), old.URI(1) + "shop"} {
		harness.OnChannel(t, uri, func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare("q", true, false, false, false, nil)
			harness.PublishNumbers(t, ch, "q", 5)
			return err
		})
	}
	harness.DeclareQueue(t, old.Cluster, 1, "idle")
	c.Ctl(1, "adopt", "start", old.URI(1), "--management", old.HTTPAddress(1))
	device := old.Connect(t, old.TCP, packet.Login{Version: packet.V5, ClientID: "meter-7", Clean: true})
	for _, vhost := range []string{"/", "shop"} {
		c.Ctl(1, "set_policy", "-p", vhost, "brief", "^q$", `{"message-ttl":1}`)
	}

	refused := c.Tool("rabbitmqctl", 1, "adopt", "switch")
	harness.HasAll(t, refused.Stderr, "vhost '/': clients left", `device "meter-7"`, "vhost 'shop': ")
	if refused.Code == 0 || strings.Count(refused.Stderr, "q (message-ttl 1)") != 2 {
		t.Errorf("the switch says: %+v", refused)
	}
	if document := c.Ctl(1, "adopt", "status", "--formatter", "json"); strings.Contains(document, "meter-7") {
		t.Errorf("the JSON has changed: %s", document)
	}

	device.Close()
	c.Ctl(1, "clear_policy", "brief")
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, "adopt", "switch", "--ignore-clients"), 69, "No move was begun")
	if status := c.Ctl(1, "adopt", "status"); strings.Count(status, "served by the old cluster") != 2 {
		t.Errorf("a virtual host has moved although the next was refused:\n%s", status)
	}
	c.Ctl(1, "clear_policy", "-p", "shop", "brief")
	said := c.Tool("rabbitmqctl", 1, "adopt", "switch", "--ignore-clients").Stdout
	harness.HasAll(t, said, `5         5         0  "q"`, "not listed: 1")
	if strings.Contains(said, `"idle"`) {
		t.Errorf("the account has a row of zeros:\n%s", said)
	}
}

func TestAdoptionNamesSettingsThatBecomeStricter(t *testing.T) {
	t.Parallel()
	old := cluster.StartConfigured(t, 1, "consumer_timeout = 86400000\nchannel_max = 5000\nheartbeat = 10\ndisk_free_limit.absolute = 1MB")
	c := cluster.Start(t, 1)
	harness.DeclareQueue(t, old, 1, "tasks")
	adopt := func(words ...string) string {
		return c.Ctl(1, slices.Concat([]string{"adopt"}, words, []string{old.URI(1), "--management", old.HTTPAddress(1)})...)
	}
	said := adopt("start")
	harness.HasAll(t, said, "set channel_max = 5000", "set disk_free_limit.absolute = 1000000", "such as max_message_size and consumer_timeout")
	if strings.Count(said, "becomes stricter") != 2 {
		t.Errorf("the start says:\n%s", said)
	}

	_, worker := harness.DialChannel(t, c, 1)
	if _, err := worker.Consume("tasks", "", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	harness.HasAll(t, adopt(), "set consumer_timeout = 86400000", "such as max_message_size;")
	harness.HasAll(t, c.Ctl(1, "adopt", "switch"), "consumer_timeout: it is 86400000 in the old cluster and 1800000 in Warren")
}
