//go:build ci

package broker

import (
	"testing"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/bridge/federation"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

func TestShovelIntoAQueueThatIsDownSaysSo(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].do(&state.SetParameter{Vhost: "/", Component: parameter.ComponentShovel, Name: "s", Value: `{` + sourceHere +
			fromFanout + `,"ack-mode":"on-publish","dest-uri":"amqp://","dest-exchange":"amq.direct","dest-exchange-key":"k"}`})
		runner := awaitShovel(n)
		home := without(n, runner)[0]
		must.Succeed(t, home.client().declare("to", nil).QueueBind("to", "k", "amq.direct", false, nil))
		stopAll(home)
		runner.client().broadcast("1", "2")
		time.Sleep(time.Minute)
		awaitStatus(t, runner.shovelStatus, bridge.Blocked, "(2 so far)", 0)
	})
}

func TestLinkThatDropsMessagesSaysSo(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("to", roomForOne)
		must.Succeed(t, c.ExchangeDeclare("down", "fanout", true, false, false, false, nil))
		must.Succeed(t, c.QueueBind("to", "", "down", false, nil))
		n[0].do(&state.SetParameter{
			Vhost: "/", Component: parameter.ComponentUpstream, Name: "up",
			Value: `{"uri":"amqp://guest:guest@a","exchange":"amq.fanout","ack-mode":"no-ack"}`,
		})
		d, err := policy.Parse(`{"federation-upstream":"up"}`, false)
		must.Succeed(t, err)
		n[0].do(&state.SetPolicy{Policy: state.Policy{Vhost: "/", Name: "f", Pattern: "^down$", ApplyTo: policy.ApplyToAll, Definition: d}})
		status := func() (s bridge.Status) {
			for _, s = range n[0].Jobs().Statuses(federation.ExchangeLink) {
				return s
			}
			return s
		}
		awaitStatus(t, status, bridge.Running, "", 0)
		c.broadcast("1", "2", "3")
		awaitStatus(t, status, bridge.Blocked, "(2 so far)", 1)
		time.Sleep(10 * time.Minute)
		awaitStatus(t, status, bridge.Running, "", 1)
	})
}
