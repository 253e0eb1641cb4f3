package simulation

import (
	"context"
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/door"
)

// The power fails on all nodes as soon as alter_queue has answered, and the old master stays away.
func TestStagedAlteredQueueHasItsBacklogOnDisk(t *testing.T) {
	const messages = 60
	quorum := admin.AlterRequest{Set: door.Table{"x-queue-type": "quorum"}.Describe()}
	for name, tc := range map[string]struct {
		durable bool
		mode    uint8
		change  admin.AlterRequest
	}{
		"durable": {false, rabbit.Persistent, admin.AlterRequest{Durable: true}},
		"quorum":  {true, rabbit.Transient, quorum},
	} {
		t.Run(name, func(t *testing.T) {
			inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, leader, master, other *Node) {
				ch := master.channel()
				_, err := ch.QueueDeclare("events", tc.durable, false, false, false, nil)
				must(t, err)
				for i := range messages {
					d, err := ch.PublishWithDeferredConfirm("", "events", false, false, rabbit.Publishing{
						DeliveryMode: tc.mode, Body: fmt.Appendf(nil, "%-100000d", i),
					})
					if err != nil || !d.Wait() {
						t.Fatalf("message %d was not confirmed: %v", i, err)
					}
				}
				tc.change.VHost, tc.change.Name = "/", "events"
				must(t, leader.Ask(func(ctx context.Context, node admin.Node) error {
					_, err := admin.AlterQueues.All(ctx, node, tc.change)
					return err
				}))
				for _, n := range c.Nodes {
					n.PowerOff()
				}
				leader.PowerOn()
				other.PowerOn()
				time.Sleep(time.Minute)
				leader.holdsNumbers("events", 0, messages)
			})
		})
	}
}
