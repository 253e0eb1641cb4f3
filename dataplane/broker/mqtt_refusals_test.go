package broker

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door/mqtt/packet"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// What becomes of the messages of MQTT while one of their queues does not take them.

func TestMQTTRepeatsOfARefusedMessageMakeNoDeadLetters(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("dead", nil).declare("full", rabbit.Table{
			"x-max-length": int64(1), "x-overflow": "reject-publish-dlx", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead",
		})
		must.Succeed(t, c.QueueBind("full", "a", "amq.topic", false, nil))
		d := n[0].device(hello{id: "d", version: packet.V311}).put(note("a", "first", 1))
		answer := make(chan error, 1)
		go func() { answer <- d.tryPut(note("a", "second", 1)) }()
		time.Sleep(5 * time.Second)
		_, err := c.QueuePurge("full", false)
		must.Succeed(t, err)
		must.Succeed(t, <-answer)
		c.empties("full", "second")
		c.empties("dead", "second")
	})
}

func TestMQTTRepeatsOfARefusedMessageSlowDown(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("full", roomForOne)
		must.Succeed(t, c.QueueBind("full", "a", "amq.topic", false, nil))
		d := n[0].device(hello{id: "d", version: packet.V311}).put(note("a", "first", 1))
		if d.tryPut(note("a", "second", 1)) == nil {
			t.Fatal("a full queue has taken a message")
		}
		if attempts := n[0].discards("full").Refused; attempts < 10 || attempts > 20 {
			t.Errorf("the queue has refused one message %d times", attempts)
		}
	})
}

func TestMQTTRetainedMessageWithQoS0BeyondTheLimitIsCounted(t *testing.T) {
	withMQTT(t, 1, "warren.mqtt_retained_limit = 1", func(t *testing.T, n []*member) {
		n[0].device(hello{}).put(retained("a", "kept", 1), retained("b", "dropped", 0), retained("a", "replaced", 1))
		if count := n[0].discards(state.RetainedTable).Refused; count != 1 {
			t.Errorf("%d refusals are counted", count)
		}
	})
}

// A queue that is silent during its failover refuses no message with QoS 1 either.
func TestMQTTQoS2IsNotRefusedWhileItsQueueIsSilent(t *testing.T) {
	withMQTT(t, 3, "", func(t *testing.T, n []*member) {
		n[0].policy("^far", `{"ha-mode":"all"}`)
		c := n[2].client().declare("far", nil)
		n[0].awaitMirrors("far", 2)
		must.Succeed(t, c.QueueBind("far", "a", "amq.topic", false, nil))
		d := n[0].device(lasting("d")).put(note("a", "x", 2))
		n[0].awaitMirrors(state.SessionTable, 2)
		defer n[2].cutOff()()
		for range 1000 {
			d.put(note("a", "x", 2))
			time.Sleep(5 * time.Millisecond)
		}
	})
}

func TestMQTTQoS2IsStillRefusedForAQueueThatIsFull(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		must.Succeed(t, n[0].client().declare("full", roomForOne).QueueBind("full", "a", "amq.topic", false, nil))
		d := n[0].device(lasting("d"))
		for taken := 0; d.tryPut(note("a", "x", 2)) == nil; taken++ {
			if taken > 200 {
				t.Fatal("the limit of the queue does not hold the publisher back")
			}
		}
	})
}
