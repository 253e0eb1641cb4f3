package broker

import (
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
	"warren/metadata/state"
)

func TestProtectedQueueKeepsItsExchange(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		for _, kind := range []string{state.DelayedExchange, state.HistoryExchange} {
			c, own := n[0].client(), state.OwnQueue("x", kind)
			must.Succeed(t, c.ExchangeDeclare("x", kind, true, true, false, false, rabbit.Table{"x-delayed-type": "direct"}))
			n[0].do(&state.Protect{Vhost: "/", Queue: own, On: true})
			must.Succeed(t, c.ExchangeBind("amq.fanout", "", "x", false, nil))
			must.Succeed(t, c.ExchangeUnbind("amq.fanout", "", "x", false, nil))
			fails(t, c.ExchangeDelete("x", false, false), "its queue '"+own+"' is protected")

			n[0].do(&state.Protect{Vhost: "/", Queue: own})
			must.Succeed(t, n[0].client().ExchangeDelete("x", false, false))
			if left := n[0].queueNames(); len(left) > 0 {
				t.Errorf("%v are left", left)
			}
		}
	})
}
