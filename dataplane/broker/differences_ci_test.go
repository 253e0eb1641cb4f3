//go:build ci

package broker

import (
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

// A stream has a copy on every node, stores transient messages as they are, and gives them to every consumer.
func TestStreamKeepsEverythingEverywhere(t *testing.T) {
	inCluster(t, 4, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("s", streamArgs(nil))
		n[0].awaitMirrors("s", 3)
		confirm, err := c.PublishWithDeferredConfirm("", "s", false, false, rabbit.Publishing{Body: []byte("m"), AppId: "app"})
		must.Succeed(t, err)
		acked(t, confirm)
		stopAll(n...)
		startAll(n...)
		for _, m := range n[:2] {
			c := m.client()
			must.Succeed(t, c.Qos(1, 0, false))
			deliveries, err := c.Consume("s", "exclusive", false, true, false, false, fromOffset("first"))
			must.Succeed(t, err)
			if d := next(t, deliveries); string(d.Body) != "m" || d.DeliveryMode != 0 || d.AppId != "app" {
				t.Errorf("%s delivered %+v", m.name, d)
			}
		}
	})
}
