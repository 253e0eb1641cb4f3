//go:build soak

package integration

import (
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/info"
	"warren/integration/cluster"
)

// TestAdoptionThatSticks: a cut that cannot end lets publishers in again, and ends in order when the cause is gone. Without the old cluster,
// --force has Warren serve.
func TestAdoptionThatSticks(t *testing.T) {
	old := cluster.Start(t, 1)
	o := newTakeOver(t, 3, []string{old.URI(1)}, []string{old.HTTPAddress(1)})
	o.standBeside()
	onChannel(t, old.URI(1), func(ch *amqp.Channel) error {
		err := boundQueue(ch, "full", "none")
		publishNumbers(t, ch, "full", 10)
		_, consuming := ch.Consume("full", "", false, false, false, false, nil)
		o.refuses("4. Switch", "--ignore-clients", "consumes from queue 'full'")
		return firstOf(err, consuming)
	})
	o.c.Ctl(1, "set_policy", "full", "^full$", `{"max-length":5,"overflow":"reject-publish"}`)
	o.refuses("4. Switch", "--timeout 2", "The move continues")
	o.await("the cut is given up", func(a info.Adoption) bool {
		return a.Phase == "copying" && a.Old.Passed == 5 && strings.Contains(a.Problem, "queue 'full'") && a.Warren.Messages > 500
	})
	o.refuses("The way back", "", "moving the other way")
	o.c.Ctl(1, "clear_policy", "full")
	o.forth()
	o.flows("mending the cause", "short", "long")
	checkNumbers(t, o.c, "full", 10, 5)

	o.back()
	o.point([]string{"amqp://127.0.0.1:1"})
	old.Kill(1)
	if _, err := amqp.Dial(o.warren[0]); err == nil {
		t.Error("Warren serves a virtual host whose home is the old cluster")
	}
	o.c.Ctl(2, "adopt", "switch", "--force")
	onChannel(t, o.warren[0], func(ch *amqp.Channel) error { publishNumbers(t, ch, "full", 1); return nil })
	o.refuses("5. Finish", "", "connection refused")
	o.c.Ctl(3, "adopt", "finish", "--force")
}
