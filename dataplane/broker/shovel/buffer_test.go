package shovel

import (
	"testing"

	"warren/dataplane/amqp"
	bt "warren/dataplane/broker/bridge/bridgetest"
	"warren/metadata/state"
)

func TestBufferTakesItsArgumentsAndExpiresAfterAWeek(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.start(fromTopic + `"eu","src-queue-args":{"x-max-length":5}`)
		var q *state.Queue
		s.old.Meta.View(func(s *state.State) { q, _ = s.Queue("/", "shovel: s -> (local):/") })
		if q == nil {
			t.Fatal("the shovel has no buffer")
		}
		args, err := amqp.DecodeTable(q.Arguments)
		bt.Check(t, err)
		expires, _ := amqp.Integer(args["x-expires"])
		if length, _ := amqp.Integer(args["x-max-length"]); !q.Durable || expires != 7*24*3600*1000 || length != 5 {
			t.Errorf("durable: %t, arguments %v", q.Durable, args)
		}
	})
}
