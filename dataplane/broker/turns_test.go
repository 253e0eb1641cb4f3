package broker

import (
	"fmt"
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

// eachSingleActive runs a test on three nodes with a classic and with a quorum queue "ha" that has a single active
// consumer. Its master is on the first node.
func eachSingleActive(t *testing.T, test func(t *testing.T, n []*member)) {
	for _, kind := range []string{"classic", "quorum"} {
		t.Run(kind, func(t *testing.T) {
			inCluster(t, 3, "", func(t *testing.T, n []*member) {
				n[0].client().declare("ha", rabbit.Table{"x-queue-type": kind, "x-single-active-consumer": true})
				n[0].awaitMirrors("ha", 2)
				test(t, byRole(n, "ha"))
			})
		})
	}
}

// worker consumes the queue "ha".
type worker struct {
	*client
	in <-chan rabbit.Delivery
}

func (m *member) worker(prefetch, priority int) worker {
	m.t.Helper()
	c := m.client()
	must.Succeed(m.t, c.Qos(prefetch, 0, false))
	in, err := c.Consume("ha", "worker", false, false, false, false, rabbit.Table{"x-priority": priority})
	must.Succeed(m.t, err)
	return worker{c, in}
}

// gets returns the next deliveries, which must have these bodies.
func (w worker) gets(bodies ...string) (all []rabbit.Delivery) {
	w.t.Helper()
	for _, body := range bodies {
		d := next(w.t, w.in)
		if string(d.Body) != body {
			w.t.Fatalf("a consumer got %q, want %q", d.Body, body)
		}
		all = append(all, d)
	}
	return all
}

func (m *member) moveMaster(queue string, to *member) {
	m.t.Helper()
	must.Succeed(m.t, m.Masters.Transfer(m.t.Context(), m.queue(queue), to.config.Node))
	until(m.t, "the master has moved", func() bool { return m.queue(queue).Master == to.config.Node })
}

// A quorum queue puts what a consumer requeues at the tail. The next active consumer gets it first all the same.
func TestNextConsumerGetsRequeuedMessagesFirst(t *testing.T) {
	eachSingleActive(t, func(t *testing.T, n []*member) {
		first, second := n[2].worker(1, 0), n[1].worker(20, 0)
		second.publish("ha", numbered(4)...)
		must.Succeed(t, first.gets("0")[0].Reject(true))
		next(t, first.in)
		must.Succeed(t, first.Close())
		second.gets(numbered(4)...)
	})
}

// A message that somebody took with basic.get belongs to no consumer, and holds up none.
func TestGetHoldsUpNoActiveConsumer(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("ha", rabbit.Table{"x-single-active-consumer": true})
		n[0].awaitMirrors("ha", 1)
		c.publish("ha", "got", "consumed")
		c.take("ha")
		n[0].moveMaster("ha", byRole(n, "ha")[1])
		n[1].worker(1, 0).gets("consumed")
	})
}

// countsOf empties the queue "ha", whose messages are numbered. It requeues each message until it has a delivery count
// of limit, and returns the counts of the first deliveries.
func countsOf(w worker, messages int, limit int64) (counts []int64) {
	w.t.Helper()
	for i := range messages {
		d := w.gets(fmt.Sprint(i))[0]
		count, _ := d.Headers["x-delivery-count"].(int64)
		counts = append(counts, count)
		for ; count < limit; count++ {
			must.Succeed(w.t, d.Reject(true))
			d = w.gets(fmt.Sprint(i))[0]
			if d.Headers["x-delivery-count"] != count+1 {
				w.t.Fatalf("message %d has the count %v after %d", i, d.Headers["x-delivery-count"], count)
			}
		}
		must.Succeed(w.t, d.Ack(false))
	}
	return counts
}

// silence cuts off the first node, which is master of "ha", until it is replaced, and waits until it is a mirror.
func silence(n []*member) {
	n[0].t.Helper()
	heal := n[0].cutOff()
	until(n[0].t, "another node is master", func() bool { return n[1].queue("ha").Master != n[0].config.Node })
	n[1].figuresOf("ha")
	heal()
	n[1].awaitMirrors("ha", 2)
	until(n[0].t, "the node serves again", n[0].Ready)
}
