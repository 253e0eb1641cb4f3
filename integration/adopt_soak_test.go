//go:build soak

package integration

import (
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/info"
	"warren/integration/cluster"
)

// TestAdoptionThatSticks: a queue that cannot move holds up only itself, and follows when the cause is gone. Without the old cluster, --force
// has Warren serve, and says that the messages could not be counted.
func TestAdoptionThatSticks(t *testing.T) {
	old := cluster.Start(t, 1)
	o := newTakeOver(t, 3, []string{old.URI(1)}, []string{old.HTTPAddress(1)})
	o.standBeside()
	o.point([]string{"amqp://127.0.0.1:1"}) // --force does not keep the order
	conn, ch := channelTo(t, old.URI(1))
	err := boundQueue(ch, "held", "none")
	publishNumbers(t, ch, "held", 10)
	if _, consuming := ch.Consume("held", "", false, false, false, false, nil); firstOf(err, consuming) != nil {
		t.Fatal(err, consuming)
	}
	o.refuses("4. Cut over", "--ignore-clients", "consumes from queue 'held'")
	o.refuses("4. Cut over", "--force", "queue 'held' (0 left): it still has consumers")
	o.await("the queue is named", func(a info.Adoption) bool {
		return a.Home == info.HomeWarren && strings.Contains(a.Problem, "queue 'held'")
	})
	_ = conn.Close()
	o.forth()
	checkNumbers(t, o.c, "held", 10, 0)

	o.back()
	old.Kill(1)
	if _, err := amqp.Dial(o.warren[0]); err == nil {
		t.Error("Warren serves a virtual host whose home is the old cluster")
	}
	if out, err := o.try("4. Cut over", "--force"); err == nil || !strings.Contains(out, "as far as can be counted") ||
		!strings.Contains(out, "they cannot be copied") {
		t.Fatalf("a forced switch without the old cluster: %v", err)
	}
	onChannel(t, o.warren[0], func(ch *amqp.Channel) error { publishNumbers(t, ch, "held", 1); return nil })
	o.refuses("5. Finish", "", "connection refused")
	o.c.Ctl(3, "adopt", "finish", "--force")
}
