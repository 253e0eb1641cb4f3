package broker

import (
	"fmt"
	"runtime"
	"testing"
	"time"
	"weak"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// A server answers each request into a queue of its own, which is deleted afterwards, and keeps its channel.
func TestChannelKeepsNothingOfDeletedQueues(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		server := n[0].client()
		var proxies []weak.Pointer[queueproxy.Proxy]
		for i := range 20 {
			name := fmt.Sprint("reply ", i)
			server.declare(name, nil)
			must.Succeed(t, server.ExchangeDeclare(name, "fanout", false, false, false, false, nil))
			must.Succeed(t, server.Publish(name, "", false, false, rabbit.Publishing{}))
			server.publish(name, "got", "consumed")
			must.Succeed(t, server.take(name).Ack(false))
			must.Succeed(t, next(t, server.consume(name)).Ack(false))
			proxies = append(proxies, weak.Make(n[0].current.Load().proxies.Proxy(backingqueue.ID(n[0].queue(name).ID))))
			_, err := server.QueueDelete(name, false, false, false)
			must.Succeed(t, err)
			must.Succeed(t, server.ExchangeDelete(name, false, false))
		}
		server.declare("last", nil).publish("last", "m") // buffers that are used again name the last queue
		must.Succeed(t, next(t, server.consume("last")).Ack(false))
		time.Sleep(10 * time.Second)
		runtime.GC()
		for i, p := range proxies {
			if p.Value() != nil {
				t.Errorf("the proxy of the deleted queue %d is still in memory", i)
			}
		}
		for _, sum := range n[0].Traffic.Sums() {
			if sum.Exchange != "" {
				t.Errorf("the deleted exchange %q still has its counts", sum.Exchange)
			}
		}
	})
}

// A client declares an exclusive queue for each request and deletes it, and keeps its connection.
func TestConnectionKeepsNothingOfDeletedQueues(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client()
		_, err := c.QueueDeclare("lasting", false, false, true, false, nil)
		must.Succeed(t, err)
		var records []weak.Pointer[state.Queue]
		for range 40 {
			q, err := c.QueueDeclare("", false, false, true, false, nil)
			must.Succeed(t, err)
			records = append(records, weak.Make(n[0].queue(q.Name)))
			_, err = c.QueueDelete(q.Name, false, false, false)
			must.Succeed(t, err)
		}
		time.Sleep(10 * time.Second)
		runtime.GC()
		for i, record := range records[:30] { // the last few may wait for the next sweep
			if record.Value() != nil {
				t.Errorf("the record of the deleted queue %d is still in memory", i)
			}
		}
		must.Succeed(t, c.conn.Close())
		until(t, "the remaining queue goes with its connection", func() bool { return n[0].queue("lasting") == nil })
	})
}

// A declaration can wait in the leader's log for longer than its connection's end is remembered.
func TestExclusiveQueueOfALongGoneConnectionIsDeleted(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		self := n[0].current.Load().self
		gone := state.Owner{Node: self.Name, Incarnation: self.Incarnation, Connection: 99}
		n[0].do(&state.DeclareQueue{Vhost: "/", Name: "late", Exclusive: true, Owner: gone, Node: self.Name})
		until(t, "the queue is deleted", func() bool { return len(n[0].queuesNamed("late")) == 0 })
	})
}
