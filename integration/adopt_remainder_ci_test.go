//go:build ci

package integration

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestAdoptionOverlooksNothing: the old cluster gets a virtual host after the start, and each cluster has limits of its own.
func TestAdoptionOverlooksNothing(t *testing.T) {
	t.Parallel()
	old, c := cluster.Start(t, 1), cluster.Start(t, 1)
	adopt := func(ok bool, want string, args ...string) {
		t.Helper()
		r := c.Tool("rabbitmqctl", 1, append([]string{"adopt"}, args...)...)
		mentions(t, r.Stdout+r.Stderr, want)
		if (r.Code == 0) != ok {
			t.Fatalf("adopt %v: status %d\n%s%s", args, r.Code, r.Stdout, r.Stderr)
		}
	}
	fill := func(uri string, count int) {
		harness.OnChannel(t, uri, func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare("q", true, false, false, false, nil)
			harness.PublishNumbers(t, ch, "q", count)
			return err
		})
	}
	start := []string{"start", old.URI(1), "--management", old.HTTPAddress(1)}
	fill(old.URI(1), 5)
	adopt(true, "created", start...)
	old.Ctl(1, "add_vhost", "later")
	old.Ctl(1, "set_permissions", "-p", "later", "guest", ".*", ".*", ".*")
	old.Ctl(1, "add_user", "watcher", "secret")
	adopt(true, "vhost 'later' of the old cluster is not being adopted", "status")

	c.Ctl(1, "set_policy", "brief", "^q$", `{"message-ttl":1}`)
	adopt(false, "q (message-ttl 1) (--accept limits)", "switch")
	c.Ctl(1, "clear_policy", "brief")
	adopt(false, "lacks these users of the old cluster: watcher", "switch")
	adopt(false, "and Warren lacks it", "finish")
	c.Ctl(1, "add_vhost", "later")
	fill(old.URI(1)+"later", 7)
	adopt(false, "and has messages in q", "switch")
	adopt(true, "Next", start...)
	adopt(false, "vhost 'later' is still served by the old cluster", "finish")
	adopt(true, `7         7         0  "q"`, "switch")

	old.Ctl(1, "set_policy", "short", "^q$", `{"max-length":2}`)
	adopt(false, "q (max-length 2) (--accept limits)", "back", "--vhost", "/")
	adopt(true, "lacks 3 of the 5", "back", "--vhost", "/", "--accept", "limits")
	old.Ctl(1, "set_policy", "-p", "later", "short", "^q$", `{"max-length":2}`)
	adopt(false, "may have dropped some", "back", "--vhost", "later", "--force")
}

func TestShovelSwitchesBeforeTheVHostThatItUses(t *testing.T) {
	t.Parallel()
	old, c := cluster.Start(t, 1), cluster.Start(t, 1)
	old.Ctl(1, "add_vhost", "z")
	old.Ctl(1, "set_permissions", "-p", "z", "guest", ".*", ".*", ".*")
	old.Ctl(1, "set_parameter", "-p", "z", "shovel", "crossing",
		`{"src-uri":"amqp:///z","src-queue":"out","dest-uri":"amqp:///%2f","dest-exchange":"amq.fanout"}`)
	c.Ctl(1, "adopt", "start", old.URI(1), "--management", old.HTTPAddress(1))
	refused := c.Tool("rabbitmqctl", 1, "adopt", "switch", "--vhost", "/", "--ignore-clients")
	mentions(t, refused.Stderr, "crossing of vhost 'z' (--accept links)")
	mentions(t, c.Ctl(1, "adopt", "switch"), "waits until vhost '/' has switched")
	c.Ctl(1, "adopt", "back")
	mentions(t, old.Ctl(1, "list_parameters", "-p", "z"), "crossing")
}
