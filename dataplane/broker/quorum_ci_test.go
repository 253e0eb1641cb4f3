//go:build ci

package broker

import (
	"slices"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

// Of three members on five nodes, two go away. Nothing is confirmed until a majority is back, and the loss of the last one's disk costs
// nothing: neither a confirmed message nor an acknowledgement.
func TestQuorumQueueWithoutAMajority(t *testing.T) {
	inCluster(t, 5, "warren.mirror_replacement_delay = 1h", func(t *testing.T, n []*member) {
		n[0].client().declare("q", quorumArgs(nil))
		if got := n[0].queue("q").Replicas(); !slices.Equal(got, []string{"rabbit@a", "rabbit@b", "rabbit@c"}) {
			t.Fatalf("members %v", got)
		}
		c := n[4].client()
		c.publish("q", "acknowledged", "on three")
		stopAll(n[2])
		c.publish("q", "on two")
		stopAll(n[1])
		must.Succeed(t, c.take("q").Ack(false))
		early := c.send("q", "early")
		waits(t, early)
		stopAll(n[0])
		late := c.send("q", "late")
		waits(t, late)
		n[0].format()
		startAll(n[2]) // it lacks a message
		waits(t, early)
		startAll(n[1])
		acked(t, early)
		acked(t, late)
		c.empties("q", "on three", "on two", "early", "late")
		if q := n[4].queue("q"); q.LastLossEpoch != 0 {
			t.Errorf("a loss was counted in epoch %d", q.LastLossEpoch)
		}
	})
}

// A member that comes back with an empty disk must not stand in for the copy that it had.
func TestEmptyMemberDoesNotVouch(t *testing.T) {
	inCluster(t, 5, "warren.mirror_replacement_delay = 1h\nmirroring_sync_max_throughput = 1", func(t *testing.T, n []*member) {
		c := n[0].client().declare("q", quorumArgs(nil))
		stopAll(n[2])
		c.publish("q", numbered(50)...)
		stopAll(n[1])
		n[1].format()
		if !n[4].queue("q").InReserve("rabbit@b") {
			t.Fatal("the member that left last is not in the reserve")
		}
		startAll(n[1])
		until(t, "the empty member has left the reserve", func() bool { return !n[4].queue("q").InReserve("rabbit@b") })
	})
}

// Delayed messages wait for a target that is full or down, and hold up no other.
func TestDelayedMessagesWaitForTheirTargets(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("full", rabbit.Table{"x-max-length": 2, "x-overflow": "reject-publish"}).declare("fine", nil)
		n[2].client().declare("down", nil).declare("paused", quorumArgs(rabbit.Table{"x-quorum-initial-group-size": 1}))
		must.Succeed(t, c.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, rabbit.Table{"x-delayed-type": "direct"}))
		counts := map[string]int{"down": 600, "paused": 600, "full": 10, "fine": 3}
		for name := range counts {
			must.Succeed(t, c.QueueBind(name, name, "later", false, nil))
		}
		stopAll(n[2])
		for _, name := range []string{"down", "paused", "full", "fine"} {
			for _, body := range numbered(counts[name]) {
				must.Succeed(t, c.Publish("later", name, false, false, rabbit.Publishing{Body: []byte(body), Headers: rabbit.Table{"x-delay": 100}}))
			}
		}
		c.empties("fine", numbered(3)...)
		time.Sleep(5 * time.Second)
		startAll(n[2])
		for _, name := range []string{"full", "down", "paused"} {
			deliveries, seen := c.consume(name), map[string]bool{}
			for range counts[name] {
				d := next(t, deliveries)
				must.Succeed(t, d.Ack(false))
				if seen[string(d.Body)] {
					t.Fatalf("%s got %s twice", name, d.Body)
				}
				seen[string(d.Body)] = true
			}
		}
	})
}
