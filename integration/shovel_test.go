package integration

import (
	"fmt"
	"strings"
	"testing"

	"warren/dataplane/base/info"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// A shovel moves a mirrored queue while the nodes that run it are killed: nothing is lost, the order stays, only what was under way comes
// twice, and the shovel goes when it is done. Passwords are nowhere to be seen.
func TestShovel(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	shovelThroughKills(t, c, 5_000, 20, 1)

	r := c.Tool("rabbitmqctl", 1, "set_parameter", "shovel", "far",
		`{"src-uri":"amqp://u:Secret1@127.0.0.1:1","dest-uri":"amqp://","src-queue":"a","dest-queue":"b"}`)
	if r.Code != 0 {
		t.Fatal(r)
	}
	cluster.Eventually(t, harness.Hang, "the shovel says why it does not run", func() bool {
		s, ok := shovelStatus(t, c, "far")
		return ok && s.State == "terminated" && strings.Contains(s.Reason, "connection refused")
	})
	s, _ := shovelStatus(t, c, "far")
	runner := c.Index(s.Node)
	if out := c.Tool("rabbitmqctl", runner, "shovel_status").Stdout + c.Log(runner); strings.Contains(out, "Secret1") {
		t.Errorf("the password is shown:\n%s", out)
	}
	if r := c.Tool("rabbitmqctl", runner%3+1, "restart_shovel", "far"); r.Code != 0 {
		t.Errorf("restart through another node: %+v", r)
	}
	if r := c.Tool("rabbitmqctl", 2, "delete_shovel", "far"); r.Code != 0 {
		t.Errorf("delete: %+v", r)
	}
	cluster.Eventually(t, harness.Hang, "the shovel is gone", func() bool { _, ok := shovelStatus(t, c, "far"); return !ok })
}

func shovelStatus(t *testing.T, c *cluster.Cluster, name string) (info.Shovel, bool) {
	t.Helper()
	for i := 1; i <= 3; i++ {
		if !c.Runs(i) {
			continue
		}
		var all []info.Shovel
		if !harness.GetJSON(t, c.HTTPAddress(i)+"/api/shovels", &all) {
			continue
		}
		for _, s := range all {
			if s.Name == name {
				return s, true
			}
		}
	}
	return info.Shovel{}, false
}

// shovelThroughKills has a shovel move so many messages, and kills the node that runs it so many times on the way.
func shovelThroughKills(t *testing.T, c *cluster.Cluster, messages, prefetch, kills int) {
	t.Helper()
	c.Ctl(1, "set_policy", "moved", "^moved", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	// The masters are on the last node that would run the shovel. One that dies takes its last acknowledgements along, however many.
	conn, ch := harness.ChannelTo(t, c.URI(3))
	for _, q := range []string{"moved.from", "moved.to"} {
		if _, err := ch.QueueDeclare(q, true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	harness.PublishNumbers(t, ch, "moved.from", messages)
	_ = conn.Close()
	c.Ctl(1, "set_parameter", "shovel", "all", fmt.Sprintf(`{"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"moved.from",`+
		`"dest-queue":"moved.to","src-delete-after":"queue-length","src-prefetch-count":%d,"reconnect-delay":0.2}`, prefetch))
	for k := range kills {
		var runner info.Shovel
		cluster.Eventually(t, harness.Hang, "the shovel moves messages", func() (ok bool) {
			runner, ok = shovelStatus(t, c, "all")
			return ok && runner.Messages > uint64(messages/(kills+1)/4)
		})
		i := c.Index(runner.Node)
		t.Logf("kill %d: %s, after %d messages", k+1, runner.Node, runner.Messages)
		c.Kill(i)
		c.StartNode(i)
	}
	cluster.Eventually(t, harness.Hang*5, "the shovel is done and gone", func() bool {
		r := c.Tool("rabbitmqctl", 1, "-q", "list_parameters")
		return r.Code == 0 && !strings.Contains(r.Stdout, "shovel")
	})
	harness.CheckNumbers(t, c, "moved.to", messages, kills*prefetch)
}
