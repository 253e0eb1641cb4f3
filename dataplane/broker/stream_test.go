package broker

import (
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

func streamArgs(more rabbit.Table) rabbit.Table {
	args := quorumArgs(more)
	args["x-queue-type"] = "stream"
	return args
}

func (m *member) readStream(prefetch int, args rabbit.Table) <-chan rabbit.Delivery {
	m.t.Helper()
	c := m.client()
	must.Succeed(m.t, c.Qos(prefetch, 0, false))
	deliveries, err := c.Consume("s", "reader", false, false, false, false, args)
	must.Succeed(m.t, err)
	return deliveries
}

func fromOffset(start any) rabbit.Table { return rabbit.Table{"x-stream-offset": start} }

// reads acknowledges the next deliveries, which must be these "offset:body".
func reads(t *testing.T, from <-chan rabbit.Delivery, want ...string) {
	t.Helper()
	for _, w := range want {
		d := next(t, from)
		if got := fmt.Sprintf("%v:%s", d.Headers["x-stream-offset"], d.Body); got != w || d.Redelivered {
			t.Fatalf("read %q (redelivered: %t), want %q", got, d.Redelivered, w)
		}
		must.Succeed(t, d.Ack(false))
	}
}

func readsNothing(t *testing.T, from <-chan rabbit.Delivery) {
	t.Helper()
	select {
	case d := <-from:
		t.Fatalf("read %q at %v", d.Body, d.Headers)
	case <-time.After(3 * time.Second):
	}
}

func TestStreamStarts(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("s", streamArgs(rabbit.Table{"x-initial-cluster-size": 2}))
		c.publish("s", "a", "b")
		time.Sleep(time.Minute)
		between := time.Now().Add(-10 * time.Second)
		c.publish("s", "c", "d")
		all := []string{"0:a", "1:b", "2:c", "3:d", "4:e", "5:f"}
		firsts := map[<-chan rabbit.Delivery]int{}
		for _, m := range n { // the master, a mirror, and a node without a copy
			firsts[m.readStream(1, nil)] = 4
			for start, first := range map[any]int{
				"first": 0, "last": 3, "next": 4, 1: 1, -7: 0, int64(5): 5, between: 2, "30s": 2, "1h": 0, between.Add(time.Hour): 4,
			} {
				firsts[m.readStream(2, fromOffset(start))] = first
			}
		}
		c.publish("s", "e", "f")
		for deliveries, first := range firsts {
			reads(t, deliveries, all[first:]...)
		}
		if q, err := c.QueueDeclarePassive("s", true, false, false, false, nil); err != nil || q.Messages != 6 || q.Consumers != len(firsts) {
			t.Errorf("%+v, %v; want 6 messages and %d consumers", q, err, len(firsts))
		}
		_, err := c.QueueDelete("s", false, false, false)
		must.Succeed(t, err)
		for deliveries := range firsts {
			if d := next(t, deliveries); d.Body != nil {
				t.Errorf("read %q from a deleted stream", d.Body)
			}
		}
	})
}

func TestStreamIsPacedByPrefetch(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("s", streamArgs(nil))
		for _, body := range numbered(4) {
			_, err := c.PublishWithDeferredConfirm("", "s", false, false, rabbit.Publishing{
				Body: []byte(body), Expiration: "1", ContentType: "text/plain", Headers: rabbit.Table{"x-stream-offset": "forged"},
			})
			must.Succeed(t, err)
		}
		deliveries := n[0].readStream(2, fromOffset("first"))
		first, second := next(t, deliveries), next(t, deliveries)
		readsNothing(t, deliveries)
		must.Succeed(t, first.Reject(true)) // makes room, and brings nothing back
		must.Succeed(t, second.Nack(false, false))
		reads(t, deliveries, "2:2", "3:3")
		readsNothing(t, deliveries)
		reads(t, n[0].readStream(9, fromOffset(0)), "0:0", "1:1")
	})
}

func TestStreamFilters(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("s", streamArgs(rabbit.Table{"x-initial-cluster-size": 1}))
		for _, value := range []string{"red", "blue", "", "green", "red"} {
			p := rabbit.Publishing{Body: []byte(value)}
			if value != "" {
				p.Headers = rabbit.Table{"x-stream-filter-value": value}
			}
			must.Succeed(t, c.Publish("", "s", false, false, p))
		}
		for _, m := range n {
			reads(t, m.readStream(9, rabbit.Table{"x-stream-offset": 0, "x-stream-filter": "red"}), "0:red", "4:red")
			reads(t, m.readStream(9, rabbit.Table{"x-stream-offset": 0, "x-stream-filter": []any{"green", "blue"}, "x-stream-match-unfiltered": true}),
				"1:blue", "2:", "3:green")
		}
	})
}

func TestWhatStreamsRefuse(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		n[0].client().declare("s", streamArgs(nil))
		consume := func(prefetch int, global, noAck bool, args rabbit.Table) error {
			c := n[0].client()
			must.Succeed(t, c.Qos(prefetch, 0, false))
			if global {
				must.Succeed(t, c.Qos(prefetch, 0, true))
			}
			_, err := c.Consume("s", "", noAck, false, false, false, args)
			return err
		}
		fails(t, consume(0, false, false, nil), "consumer prefetch count is not set for 'queue 's' in vhost '/''")
		fails(t, consume(1, false, true, nil), "NOT_IMPLEMENTED - automatic acknowledgement not supported by stream queues")
		fails(t, consume(1, true, false, nil), "NOT_IMPLEMENTED - queue 's' in vhost '/' does not support global qos")
		fails(t, consume(1, false, false, fromOffset("soon")), "{invalid_stream_offset_arg,{longstr,")
		fails(t, consume(1, false, false, rabbit.Table{"x-priority": 1}), "of queue type rabbit_stream_queue")
		fails(t, consume(1, false, false, rabbit.Table{"x-stream-filter": 1}), "invalid arg 'x-stream-filter'")
		_, _, err := n[0].client().Get("s", false)
		fails(t, err, "NOT_IMPLEMENTED - basic.get not supported by stream queues")
		_, err = n[0].client().QueuePurge("s", false)
		fails(t, err, "NOT_IMPLEMENTED - queue.purge not supported by stream queues")
	})
}

func TestStreamWithALargePrefetch(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("s", streamArgs(nil))
		var want []string
		for i, body := range numbered(5000) {
			c.send("s", body)
			want = append(want, fmt.Sprintf("%d:%s", i, body))
		}
		c.publish("s", "end")
		reads(t, n[0].readStream(10_000, fromOffset("first")), want...)
	})
}
