package broker

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/mqtt/packet"
)

// What becomes of the messages of MQTT while one of their queues does not take them.

func TestMQTTRepeatsOfARefusedMessageMakeNoDeadLetters(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("dead", nil).declare("full", rabbit.Table{
			"x-max-length": int64(1), "x-overflow": "reject-publish-dlx", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead",
		})
		check(t, c.QueueBind("full", "a", "amq.topic", false, nil))
		d := n[0].device(hello{id: "d", version: packet.V311}).put(note("a", "first", 1))
		answer := make(chan error, 1)
		go func() { answer <- d.tryPut(note("a", "second", 1)) }()
		time.Sleep(5 * time.Second)
		_, err := c.QueuePurge("full", false)
		check(t, err)
		check(t, <-answer)
		c.empties("full", "second")
		c.empties("dead", "second")
	})
}
