//go:build ci

package integration

import (
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// A shovel of a whole queue that was interrupted also moves what somebody held when it counted, as a node that has just died does.
func TestShovelCountsAgain(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	c.Ctl(1, "set_policy", "full", "^to$", `{"max-length":1,"overflow":"reject-publish"}`)
	holder, ch := harness.ChannelTo(t, c.URI(1))
	if _, err := ch.QueueDeclare("from", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	harness.PublishNumbers(t, ch, "from", 10)
	if _, ok, err := ch.Get("from", false); !ok {
		t.Fatal(err)
	}
	c.Ctl(1, "set_parameter", "shovel", "all",
		`{"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"from","dest-queue":"to","src-delete-after":"queue-length","reconnect-delay":0.1}`)
	cluster.Eventually(t, harness.Hang, "the shovel has counted, and waits", func() bool { return strings.Contains(c.Log(1), "the destination refused") })
	_ = holder.Close()
	c.Ctl(1, "restart_shovel", "all")
	c.Ctl(1, "clear_policy", "full")
	cluster.Eventually(t, harness.Hang, "the shovel is done", func() bool { return !strings.Contains(c.Ctl(1, "-q", "list_parameters"), "shovel") })
	_, ch = harness.ChannelTo(t, c.URI(1))
	if q, err := ch.QueueDeclarePassive("from", true, false, false, false, nil); err != nil || q.Messages > 0 {
		t.Errorf("%d messages are left behind (%v)", q.Messages, err)
	}
}
