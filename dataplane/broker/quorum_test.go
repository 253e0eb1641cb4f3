package broker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
	"warren/metadata/state"
)

func quorumArgs(more rabbit.Table) rabbit.Table {
	args := rabbit.Table{"x-queue-type": "quorum"}
	for key, v := range more {
		args[key] = v
	}
	return args
}

func numbered(n int) (bodies []string) {
	for i := range n {
		bodies = append(bodies, fmt.Sprint(i))
	}
	return bodies
}

// waits fails if a publish is answered within a while.
func waits(t *testing.T, confirm *rabbit.DeferredConfirmation) {
	t.Helper()
	select {
	case <-confirm.Done():
		t.Fatalf("a publish was answered without a majority; ack: %t", confirm.Acked())
	case <-time.After(10 * time.Second):
	}
}

func acked(t *testing.T, confirm *rabbit.DeferredConfirmation) {
	t.Helper()
	next(t, confirm.Done())
	if !confirm.Acked() {
		t.Fatal("a publish was nacked")
	}
}

func TestQuorumQueueKeepsEverythingOverARestart(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("q", quorumArgs(rabbit.Table{"x-delivery-limit": 9}))
		for _, body := range numbered(3) {
			confirm, err := c.PublishWithDeferredConfirm("", "q", false, false, rabbit.Publishing{Body: []byte(body), DeliveryMode: rabbit.Transient})
			must.Succeed(t, err)
			acked(t, confirm)
		}
		for range 4 {
			must.Succeed(t, c.take("q").Reject(true))
		}
		time.Sleep(time.Second)
		stopAll(n...)
		startAll(n...)
		c = n[1].client()
		d := c.take("q")
		if got := d.Headers["x-delivery-count"]; got != int64(4) {
			t.Errorf("x-delivery-count after the restart is %v, want 4", got)
		}
		must.Succeed(t, d.Ack(false))
		c.empties("q", "1", "2")
	})
}

func TestRequeueOrderOfQuorumQueues(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		for name, tc := range map[string]struct {
			args  rabbit.Table
			first string
		}{
			"no limit": {nil, "good"}, "minus one": {rabbit.Table{"x-delivery-limit": -1}, "good"},
			"priorities": {rabbit.Table{"x-max-priority": 3}, "good"}, "limit": {rabbit.Table{"x-delivery-limit": 3}, "poison"},
		} {
			c := n[0].client().declare(name, quorumArgs(tc.args))
			c.publish(name, "poison", "good")
			d := c.take(name)
			if _, has := d.Headers["x-delivery-count"]; has {
				t.Errorf("%s: a first delivery has the headers %v", name, d.Headers)
			}
			must.Succeed(t, d.Nack(false, true))
			c.publish(name, "later")
			c.empties(name, tc.first, map[string]string{"good": "poison", "poison": "good"}[tc.first], "later")

			c.publish(name, "held", "next")
			c.take(name)
			must.Succeed(t, c.Close()) // what a channel leaves behind keeps its place
			n[0].client().empties(name, "held", "next")
		}
	})
}

func TestAtLeastOnceDeadLetters(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("q", quorumArgs(rabbit.Table{
			"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish", "x-max-length": 20,
			"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "ha.dead",
		}))
		c.publish("q", numbered(20)...)
		for range 20 {
			must.Succeed(t, c.take("q").Reject(false))
		}
		time.Sleep(3 * time.Second) // there is no target yet
		confirm := c.send("q", "too many")
		next(t, confirm.Done())
		if confirm.Acked() {
			t.Error("letters that wait do not count towards the limit")
		}
		stopAll(n...)
		startAll(n...)
		c = n[1].client()
		c.empties("q") // they are still dead
		c.declare("ha.dead", rabbit.Table{"x-max-length": 3, "x-overflow": "reject-publish"})
		time.Sleep(5 * time.Second)
		var got []string
		for range 20 {
			d := c.take("ha.dead")
			must.Succeed(t, d.Ack(false))
			got = append(got, string(d.Body))
			if d.Headers["x-first-death-reason"] != "rejected" {
				t.Errorf("headers %v", d.Headers)
			}
		}
		time.Sleep(3 * time.Second)
		c.empties("ha.dead")
		slices.Sort(got)
		if len(slices.Compact(got)) != 20 {
			t.Errorf("the target got %v", got)
		}
		c.publish("q", numbered(20)...)
	})
}

func TestDefaultQueueType(t *testing.T) {
	conf := "default_queue_type = quorum\nquorum_queue.property_equivalence.relaxed_checks_on_redeclaration = true"
	inCluster(t, 1, conf, func(t *testing.T, n []*member) {
		is := func(name string, want state.QueueType) {
			t.Helper()
			if got := n[0].queue(name).Type; got != want {
				t.Errorf("%s is a %s queue, want %s", name, got, want)
			}
		}
		c := n[0].client().declare("by node", nil).declare("by node", quorumArgs(nil)).declare("by node", rabbit.Table{"x-queue-type": "classic"})
		is("by node", state.Quorum)
		_, err := c.QueueDeclare("transient", false, false, false, false, nil)
		must.Succeed(t, err)
		is("transient", state.Classic)
		n[0].do(&state.PutVhost{Name: "/", DefaultQueueType: "classic"})
		c.declare("older", nil)
		n[0].do(&state.PutVhost{Name: "/", DefaultQueueType: "quorum"})
		c.declare("older", nil).declare("by vhost", nil).declare("named", rabbit.Table{"x-queue-type": "classic"})
		is("older", state.Classic)
		is("by vhost", state.Quorum)
		is("named", state.Classic)
		_, err = c.QueueDeclare("named", true, false, false, false, nil)
		fails(t, err, "inequivalent arg 'x-queue-type'")
		_, err = n[0].client().QueueDeclare("by vhost", true, false, false, false, rabbit.Table{"x-queue-type": "classic", "x-max-length": 1})
		fails(t, err, "inequivalent arg 'x-max-length'")
	})
}

func TestQuorumQueuesCanBeSwitchedOff(t *testing.T) {
	inCluster(t, 1, "warren.quorum_queues_as_mirrored = false", func(t *testing.T, n []*member) {
		_, err := n[0].client().QueueDeclare("q", true, false, false, false, quorumArgs(nil))
		fails(t, err, "quorum queues are switched off")
	})
}
