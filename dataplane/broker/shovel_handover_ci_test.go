//go:build ci

package broker

import (
	"maps"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

func TestBlockedShovelUsesUpNoAttempts(t *testing.T) {
	for _, missing := range [][]string{nil, {state.FeatureRelease3}} {
		withComputers(t, 3, "", func(t *testing.T, n []*member) {
			startWithout(n, missing...)
			c := n[0].client().declare("ha", quorumArgs(rabbit.Table{"x-delivery-limit": 0}))
			c.declare("ha.to", quorumArgs(maps.Clone(roomForOne)))
			c.publish("ha.to", "in the way")
			c.publish("ha", numbered(5)...)
			setShovel(n, sourceHere+`,"src-queue":"ha"`)
			for _, event := range []func(runner *member){
				func(m *member) { m.Jobs().Restart(bridge.Key{Kind: parameter.ComponentShovel, VHost: "/", Name: "s"}) },
				func(m *member) { m.moveMaster("ha", byRole(n, "ha")[1]) },
				func(m *member) { stopAll(m); startAll(m) },
				func(m *member) { heal := m.cutOff(); time.Sleep(20 * time.Second); heal() },
				func(*member) { stopAll(n...); startAll(n...) },
			} {
				event(awaitBlockedShovel(n))
				time.Sleep(20 * time.Second)
			}
			n[0].do(&state.ClearParameter{Vhost: "/", Component: parameter.ComponentShovel, Name: "s"})
			time.Sleep(10 * time.Second)
			c = n[0].client()
			for _, want := range numbered(5) {
				d := c.take("ha")
				if count := d.Headers["x-delivery-count"]; string(d.Body) != want || missing == nil && count != nil && count != int64(0) {
					t.Fatalf("got %q with the delivery count %v, want %q", d.Body, count, want)
				}
			}
		})
	}
}
