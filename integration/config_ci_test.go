//go:build ci

package integration

import (
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestConfigurationOfClients starts a node with a typical RabbitMQ configuration: settings for clients apply, keys without effect are
// logged with their line, and the first user is the configured one.
func TestConfigurationOfClients(t *testing.T) {
	sixth := ipv6Listener(t)
	c := cluster.StartConfigured(t, 1, strings.Join([]string{
		sixth, "management.rates_mode = basic", "log.file.level = info",
		"default_user = ops", "default_pass = s3cret", "default_vhost = /prod", "default_user_tags.monitoring = true",
		"default_permissions.write = ^(amq.default|q)$", "max_message_size = 1000", "consumer_timeout = 400", "connection_max = 3",
		"heartbeat = 7", "channel_max = 5", "frame_max = 8192",
	}, "\n"))
	for _, want := range []string{"management.rates_mode has no effect", "log.file.level has no effect", "line=", "rabbitmq.conf"} {
		if !strings.Contains(c.Log(1), want) {
			t.Errorf("the log does not say %q", want)
		}
	}
	uri := "amqp://ops:s3cret@" + c.Address(1) + "/%2Fprod"
	dialSixth(t, sixth, "amqp://ops:s3cret@[::1]:%s/%%2Fprod")
	conn := harness.Dial(t, uri)
	if conn.Config.Heartbeat.Seconds() != 7 || conn.Config.ChannelMax != 5 || conn.Config.FrameSize != 8192 {
		t.Errorf("tuned %+v", conn.Config)
	}
	if out := c.Ctl(1, "list_users", "-q"); !strings.Contains(out, "ops\t[monitoring]") || strings.Contains(out, "guest") {
		t.Errorf("users: %s", out)
	}
	if out := c.Ctl(1, "list_vhosts", "-q"); strings.Contains(out, "/\n") {
		t.Errorf("vhosts: %s", out)
	}
	for _, name := range []string{"q", "r"} {
		if _, err := harness.ChannelOf(t, conn).QueueDeclare(name, true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	bind := func(ch *amqp.Channel) error { return ch.QueueBind("r", "k", "amq.direct", false, nil) }
	if e := exceptionOf(t, conn, bind); e.Code != amqp.AccessRefused {
		t.Errorf("a write that default_permissions forbid: %v", e)
	}
	publish := func(size int) func(*amqp.Channel) error {
		return func(ch *amqp.Channel) error {
			return ch.PublishWithContext(t.Context(), "", "q", false, false, amqp.Publishing{Body: make([]byte, size)})
		}
	}
	if e := exceptionOf(t, conn, publish(1001)); e.Reason != "PRECONDITION_FAILED - message size 1001 is larger than configured max size 1000" {
		t.Errorf("a message that is too large: %v", e)
	}
	if err := publish(1000)(harness.ChannelOf(t, conn)); err != nil {
		t.Fatal(err)
	}
	consume := func(ch *amqp.Channel) error {
		deliveries, err := ch.Consume("q", "", false, false, false, false, nil)
		if err == nil {
			next(t, deliveries, "a delivery")
		}
		return err
	}
	if e := exceptionOf(t, conn, consume); e.Code != amqp.PreconditionFailed || !strings.Contains(e.Reason, "timed out. Timeout value used: 400 ms.") {
		t.Errorf("a consumer that does not acknowledge: %v", e)
	}
	harness.Dial(t, uri)
	harness.Dial(t, uri)
	if extra, err := amqp.Dial(uri); err == nil {
		_ = extra.Close()
		t.Error("a fourth connection is let in")
	}
}
