//go:build soak

package integration

import (
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestAdoptionThatSticks: a queue that cannot move holds up only itself, and follows when the cause is gone. Without the old cluster, --force
// has Warren serve, and says that the messages could not be counted.
func TestAdoptionThatSticks(t *testing.T) {
	old := cluster.Start(t, 1)
	o := harness.NewTakeOver(t, 3, []string{old.URI(1)}, []string{old.HTTPAddress(1)})
	o.StandBeside()
	o.Point([]string{"amqp://127.0.0.1:1"}) // --force does not keep the order
	conn, ch := harness.ChannelTo(t, old.URI(1))
	err := harness.BoundQueue(ch, "held", "none")
	harness.PublishNumbers(t, ch, "held", 10)
	if _, consuming := ch.Consume("held", "", false, false, false, false, nil); harness.FirstOf(err, consuming) != nil {
		t.Fatal(err, consuming)
	}
	o.Refuses("4. Cut over", "--ignore-clients", "consumes from queue 'held'")
	o.Refuses("4. Cut over", "--force", "queue 'held' (0 left): it still has consumers")
	o.Await("the queue is named", func(a info.Adoption) bool {
		return a.Home == info.HomeWarren && strings.Contains(a.Problem, "queue 'held'")
	})
	_ = conn.Close()
	o.Forth()
	harness.CheckNumbers(t, o.Cluster, "held", 10, 0)

	o.Back()
	old.Kill(1)
	if _, err := amqp.Dial(o.Warren[0]); err == nil {
		t.Error("Warren serves a virtual host whose home is the old cluster")
	}
	if out, err := o.Try("4. Cut over", "--force"); err == nil || !strings.Contains(out, "as far as can be counted") ||
		!strings.Contains(out, "they cannot be copied") {
		t.Fatalf("a forced switch without the old cluster: %v", err)
	}
	harness.OnChannel(t, o.Warren[0], func(ch *amqp.Channel) error { harness.PublishNumbers(t, ch, "held", 1); return nil })
	o.Refuses("5. Finish", "", "connection refused")
	o.Cluster.Ctl(3, "adopt", "finish", "--force")
}
