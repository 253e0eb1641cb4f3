package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/info"
)

// A node is master of a queue and of the target of its dead letters. It delivers a letter of which its mirror hears nothing, and dies. The
// letter is sent again, but does not come to the consumer twice, whenever that acknowledges it.
func TestStagedLetterIsSentAgain(t *testing.T) {
	for _, acked := range []string{"before the failover", "before the repeat", "after the repeat"} {
		t.Run(acked, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) { letterIsSentAgain(t, c, acked) })
		})
	}
}

func letterIsSentAgain(t *testing.T, c *Cluster, acked string) {
	leader, master, mirror := c.roles()
	must(t, setPolicy(leader, placed(master, mirror)))
	c.fill(master, "q", 0)
	ch, consumer := master.channel(), leader.channel()
	_, err := ch.QueueDeclare("alone", true, false, false, false, // without a mirror, so that the test decides when it is back
		rabbit.Table{"x-message-ttl": 100, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q"})
	must(t, err)
	must(t, consumer.Qos(1, 0, false))
	in, err := consumer.Consume("q", "", false, false, false, false, nil)
	must(t, err)
	time.Sleep(time.Second) // the master has its mirror's lease
	publish(t, ch, "alone", 0, 1)
	mend := c.cut(func(from, to string) bool { return master.touches(from, to) && mirror.touches(from, to) })
	next := func() (d rabbit.Delivery) {
		select {
		case d = <-in:
		case <-time.After(time.Minute):
			t.Fatal("nothing is delivered")
		}
		return d
	}
	letter := next()
	reach := func(moment string) {
		if moment == acked {
			must(t, letter.Ack(false))
		}
	}
	reach("before the failover")
	master.Kill()
	mend()
	_, err = consumer.QueueDeclarePassive("q", true, false, false, false, nil) // the next master answers
	must(t, err)
	reach("before the repeat")
	master.Start()
	leader.sees("alone", "runs", func(q info.Queue) bool { return q.State != "down" })
	time.Sleep(5 * time.Second)
	reach("after the repeat")
	publish(t, consumer, "q", 1, 2)
	if d := next(); string(d.Body) != "1" {
		t.Errorf("message %s comes again", d.Body)
	}
}
