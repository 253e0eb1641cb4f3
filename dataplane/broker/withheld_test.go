package broker

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

// fullChannel consumes "ha" on a channel whose prefetch is taken by a message of another queue, which it returns too.
func (m *member) fullChannel(other string) (worker, rabbit.Delivery, <-chan rabbit.Delivery) {
	m.t.Helper()
	c := m.client()
	c.declare(other, nil).publish(other, numbered(4)...)
	must.Succeed(m.t, c.Qos(2, 0, true))
	others, err := c.Consume(other, "other", false, false, false, false, nil)
	must.Succeed(m.t, err)
	next(m.t, others)
	last := next(m.t, others)
	in, err := c.Consume("ha", "worker", false, false, false, false, nil)
	must.Succeed(m.t, err)
	readsNothing(m.t, in)
	return worker{c, in}, last, others
}

// Message 0 has been delivered once. Then it waits with message 1 for a channel-wide prefetch, again and again.
func TestWithheldMessagesUseUpNoAttempt(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].client().declare("ha", quorumArgs(rabbit.Table{"x-delivery-limit": 2})).publish("ha", numbered(3)...)
		n = byRole(n, "ha")
		first := n[1].worker(1, 0)
		first.gets("0")
		must.Succeed(t, first.Close())
		for _, m := range n[:2] {
			w, _, _ := m.fullChannel("closed at " + m.config.Node)
			must.Succeed(t, w.Close())
			w, _, _ = m.fullChannel("cancelled at " + m.config.Node)
			must.Succeed(t, w.Cancel("worker", false))
		}
		w, _, _ := n[2].fullChannel("moved")
		n[1].moveMaster("ha", n[1])
		must.Succeed(t, w.Close())
		time.Sleep(time.Second) // the count may be off for a message that is on its way back during a move
		n[0].moveMaster("ha", n[0])
		if got, want := countsOf(n[1].worker(1, 0), 3, 2), []int64{1, 0, 0}; !slices.Equal(got, want) {
			t.Errorf("the delivery counts are %v, want %v", got, want)
		}
	})
}

func TestWithheldMessagesOfADeletedQueueTakeNoPrefetch(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client()
		c.declare("ha", nil).publish("ha", numbered(2)...)
		_, last, others := n[0].fullChannel("other")
		_, err := c.QueueDelete("ha", false, false, false)
		must.Succeed(t, err)
		synctest.Wait()
		must.Succeed(t, last.Ack(true))
		for _, want := range []string{"2", "3"} {
			if got := string(next(t, others).Body); got != want {
				t.Fatalf("the other consumer got %q, want %q", got, want)
			}
		}
	})
}
