//go:build ci

package simulation

import (
	"os"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// The clients use a follower of the metadata.
func TestRoundTrips(t *testing.T) {
	t.Parallel()
	manual, err := os.ReadFile("../../docs/reference/limits.md")
	must(t, err)
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, near, other := c.roles()
		leader.putPolicy("all", "^q", 0, mirrored)
		ch, far, n := near.channel(), other.channel(), &counter{t: t, manual: string(manual)}
		declareTopology(t, ch, "q")
		declareQueue(t, ch, "quorum", rabbit.Table{"x-queue-type": "quorum"})
		c.delay(func(_, _ string) bool { return true }, trip)
		time.Sleep(3 * time.Second)

		n.count("connecting, and opening a channel", nil, func() { near.channel() })
		n.count("a confirm at the master's node", nil, func() { confirmOne(t, ch, "q") })
		n.count("a confirm at another node", nil, func() { confirmOne(t, far, "q") })
		n.count("a confirm of a quorum queue, at its leader's node", nil, func() { confirmOne(t, ch, "quorum") })
		n.count("`basic.get` at the master's node", nil, func() {
			_, _, err := ch.Get("q", false)
			must(t, err)
		})
		n.count("a passive declaration of an exchange", nil, func() {
			must(t, ch.ExchangeDeclarePassive("x", "fanout", true, false, false, false, nil))
		})
		n.count("declaring an exchange, a queue and a binding that exist, at the master's node", nil,
			func() { declareTopology(t, ch, "q") })
		n.count("the same at another node, which asks the master for the queue's length", nil,
			func() { declareTopology(t, far, "q") })
		var key string
		bind := func() { key = n.fresh(); must(t, ch.QueueBind("q", key, "amq.direct", false, nil)) }
		n.count("a new binding", nil, bind)
		n.count("removing a binding", bind, func() { must(t, ch.QueueUnbind("q", key, "amq.direct", nil)) })
		n.count("a new mirrored queue and its first confirm", nil, func() {
			queue := n.fresh()
			declareQueue(t, ch, queue, nil)
			confirmOne(t, ch, queue)
		})
		n.count("an exclusive queue, its binding and its consumer", nil, func() {
			q, err := ch.QueueDeclare("", false, true, true, false, nil)
			must(t, err)
			must(t, ch.QueueBind(q.Name, "", "x", false, nil))
			_, err = ch.Consume(q.Name, "", false, false, false, false, nil)
			must(t, err)
		})
		countDevices(n, near, other)
	})
}

func TestRoundTripsOfFiveNodes(t *testing.T) {
	t.Parallel()
	stageOn(t, 5, func(t *testing.T, c *Cluster) {
		leader, near, _ := c.roles()
		leader.putPolicy("all", "^q", 0, mirrored)
		ch, n := near.channel(), &counter{t: t, manual: "\n| confirm | 2.5 \n| binding | 3 \n| again | 0 "}
		declareTopology(t, ch, "q")
		c.delay(func(_, _ string) bool { return true }, trip)
		time.Sleep(3 * time.Second)
		n.count("confirm", nil, func() { confirmOne(t, ch, "q") })
		n.count("binding", nil, func() { must(t, ch.QueueBind("q", n.fresh(), "amq.direct", false, nil)) })
		n.count("again", nil, func() { declareTopology(t, ch, "q") })
	})
}
