package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
)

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
	letter := nextDelivery(t, in)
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
	if d := nextDelivery(t, in); string(d.Body) != "1" {
		t.Errorf("message %s comes again", d.Body)
	}
}

func letterOutlivesTwoMasters(t *testing.T, c *Cluster, rejected, early bool) {
	leader, master, mirror := c.roles()
	must(t, setPolicy(leader, placed(master, mirror)))
	ch, consumer := master.channel(), leader.channel()
	c.fill(leader, "alone rejected", 0)
	_, err := ch.QueueDeclare("q", true, false, false, false,
		rabbit.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "alone rejected"})
	must(t, err)
	_, err = ch.QueueDeclare("alone", true, false, false, false,
		rabbit.Table{"x-message-ttl": 100, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q"})
	must(t, err)
	in, err := consumer.Consume("q", "", false, false, false, false, nil)
	must(t, err)
	time.Sleep(time.Second) // the master has its mirror's lease
	publish(t, ch, "alone", 0, 1)
	mend := c.cut(func(from, to string) bool { return master.touches(from, to) && mirror.touches(from, to) })
	letter := nextDelivery(t, in)
	settle := func(now bool) {
		if now && rejected {
			must(t, letter.Reject(false))
		} else if now {
			must(t, letter.Ack(false))
		}
	}
	settle(early)
	master.Kill()
	mend()
	_, err = consumer.QueueDeclarePassive("q", true, false, false, false, nil) // the next master answers
	must(t, err)
	settle(!early)
	time.Sleep(time.Second)
	must(t, setPolicy(leader, placed(leader))) // the master moves there
	leader.sees("q", "has its master there alone", func(q info.Queue) bool { return q.Node == leader.Name() && len(q.Mirrors) == 0 })
	time.Sleep(time.Minute) // the queue asks in vain whether it may forget the letter
	master.Start()
	leader.sees("alone", "runs", func(q info.Queue) bool { return q.State != "down" })
	time.Sleep(5 * time.Second)
	publish(t, consumer, "q", 1, 2)
	if d := nextDelivery(t, in); string(d.Body) != "1" {
		t.Errorf("message %s comes again", d.Body)
	}
	if _, onward, err := consumer.Get("alone rejected", true); err != nil || onward != rejected {
		t.Errorf("the letter went on: %t, error %v", onward, err)
	}
}

func nextDelivery(t *testing.T, in <-chan rabbit.Delivery) (d rabbit.Delivery) {
	select {
	case d = <-in:
	case <-time.After(time.Minute):
		t.Fatal("nothing is delivered")
	}
	return d
}

// A rejected message waits for a target that is full. Its master notes that while the ring is cut, and dies. The message does not come to
// its consumer again: the consumer's node has kept the rejection.
func TestStagedRejectionOutlivesItsMaster(t *testing.T) {
	for _, swapped := range []bool{false, true} { // either mirror may be the first of the ring
		stageOn(t, 3, func(t *testing.T, c *Cluster) {
			near, master, far := c.roles()
			if swapped {
				near, far = far, near
			}
			ch := master.channel()
			_, err := ch.QueueDeclare("alone", true, false, false, false, rabbit.Table{"x-max-length": 0, "x-overflow": "reject-publish"})
			must(t, err)
			_, err = ch.QueueDeclare("q", true, false, false, false, rabbit.Table{
				"x-queue-type": "quorum", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "alone",
				"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish",
			})
			must(t, err)
			near.seesInSync(2)
			consumer := near.channel()
			in, err := consumer.Consume("q", "", false, false, false, false, nil)
			must(t, err)
			publish(t, ch, "q", 0, 1)
			first := nextDelivery(t, in)
			time.Sleep(time.Second) // the ring comes to rest
			mend := c.cut(func(from, to string) bool { return master.touches(from, to) && far.touches(from, to) })
			must(t, first.Reject(false))
			time.Sleep(100 * time.Millisecond) // the news that a rejection is stable leaves lazily
			master.Kill()
			mend()
			publish(t, consumer, "q", 1, 2)
			if d := nextDelivery(t, in); string(d.Body) != "1" {
				t.Errorf("message %s comes again", d.Body)
			}
		})
	}
}
