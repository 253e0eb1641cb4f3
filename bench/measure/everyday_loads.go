package measure

import (
	"cmp"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/bench/load/fastclient"
)

var (
	persistent = amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, 1024)}
	transient  = amqp.Publishing{Body: make([]byte, 100)}
)

// operation is what a worker repeats. It returns how many units of work it has done.
type operation func() int

// Load is a benchmark that imitates something which applications do all day, such as connecting or calling RPC servers. Its prepare
// function sets up the queues and clients on a stage, and returns one operation for each concurrent worker.
type Load struct {
	Name string
	// What describes one unit of the load's work.
	What    string
	prepare func(*stage) []operation
}

// Loads are all everyday loads.
var Loads = []Load{
	{"connect", "8 clients connect, declare a queue that exists, publish and close", connectLoad},
	{"redeclare", "8 clients declare an exchange, a queue and a binding that exist", redeclareLoad},
	{"channel", "8 clients open a channel for one confirmed message", channelLoad},
	{"subscribe", "8 clients declare an exclusive queue, bind, consume and cancel", subscribeLoad},
	{"subscribe-alone", "one client declares an exclusive queue, binds and deletes it", subscribeAloneLoad},
	{"job-queue", "8 clients declare a replicated queue, publish and delete it", jobQueueLoad},
	{"fan-out", "a delivery of a message that goes to 30 queues", fanOutLoad},
	{"topics", "a message through a topic exchange with 2,000 patterns", topicsLoad},
	{"rpc", "16 callers ask 3 servers, with direct reply-to", rpcLoad},
	{"transactions", "8 publishers commit each message", transactionsLoad},
	{"get", "one worker polls with basic.get", getLoad},
	{"workers", "50 workers take one task at a time", func(s *stage) []operation { return tasks(s, 50, 500) }},
	{"prefetch-1", "one worker takes one task at a time", func(s *stage) []operation { return tasks(s, 1, 100) }},
	{"retry", "a message expires, and comes back as a dead letter", retryLoad},
	{"transient", "100 B through a queue without copies, confirms or acknowledgements", transientLoad},
	{"transient-batched", "the same from the benchmark's own client, which batches its writes", batchedTransientLoad},
}

// workers makes n operations that each count as one unit of work. worker prepares the i-th, and returns the function to repeat.
func workers(n int, worker func(i int) func()) (operations []operation) {
	for i := range n {
		work := worker(i)
		operations = append(operations, func() int {
			work()
			return 1
		})
	}
	return operations
}

// drained declares a queue with a consumer that acknowledges every message at once.
func drained(s *stage) (name string) {
	name = s.replicated("q", nil)
	s.work(name, 1, 100, nil)
	return name
}

// rounds returns one operation, which publishes the given number of messages and then waits for cap(got) deliveries.
func rounds(s *stage, exchange, key string, messages int, got chan amqp.Delivery) []operation {
	c := s.connect(0).confirming()
	return []operation{func() int {
		c.publish(exchange, key, messages)
		return s.await(got, cap(got))
	}}
}

func connectLoad(s *stage) []operation {
	q := drained(s)
	return workers(8, func(i int) func() {
		return func() {
			c := s.connect(i)
			c.declare(q, nil)
			c.send(q, persistent)
			c.disconnect()
		}
	})
}

func redeclareLoad(s *stage) []operation {
	q := s.replicated("q", nil)
	return workers(8, func(i int) func() {
		c := s.connect(i)
		return func() {
			c.do(func() error { return c.ch.ExchangeDeclare(s.prefix, "direct", true, true, false, false, nil) })
			c.declare(q, nil)
			c.bind(q, "key", s.prefix)
		}
	})
}

func channelLoad(s *stage) []operation {
	q := drained(s)
	return workers(8, func(i int) func() {
		c := s.connect(i)
		return func() {
			c.do(func() (err error) {
				c.ch, err = c.conn.Channel()
				return err
			})
			c.confirming().publish("", q, 1)
			c.do(func() error { return c.ch.Close() })
		}
	})
}

func subscribeLoad(s *stage) []operation {
	return workers(8, func(i int) func() {
		c := s.connect(i)
		return func() {
			c.consume(c.subscription(), "c", true)
			c.do(func() error { return c.ch.Cancel("c", false) })
		}
	})
}

func subscribeAloneLoad(s *stage) []operation {
	c := s.connect(1)
	return workers(1, func(int) func() {
		return func() { c.delete(c.subscription()) }
	})
}

func jobQueueLoad(s *stage) []operation {
	return workers(8, func(i int) func() {
		c, jobs := s.connect(i).confirming(), 0
		return func() {
			jobs++
			q := fmt.Sprint(s.prefix, ".", i, ".", jobs)
			c.declare(q, nil)
			c.publish("", q, 1)
			c.delete(q)
		}
	})
}

func fanOutLoad(s *stage) []operation {
	const queues, messages = 30, 50
	c, got := s.connect(0), make(chan amqp.Delivery, queues*messages)
	for i := range queues {
		q := s.replicated(fmt.Sprint(i), nil)
		c.bind(q, s.prefix, "amq.direct")
		s.work(q, i, messages, got)
	}
	return rounds(s, "amq.direct", s.prefix, messages, got)
}

func topicsLoad(s *stage) []operation {
	q, c, got := s.replicated("q", nil), s.connect(0), make(chan amqp.Delivery, 500)
	for i := range 2000 {
		c.bind(q, fmt.Sprint("bench.*.", i, ".#"), "amq.topic")
	}
	s.work(q, 1, cap(got), got)
	return rounds(s, "amq.topic", "bench.eu.7.paid", cap(got), got)
}

func rpcLoad(s *stage) []operation {
	q, call := s.replicated("q", nil), transient
	call.ReplyTo = "amq.rabbitmq.reply-to"
	for i := range 3 {
		server := s.connect(i)
		s.each(server.consume(q, "", true), func(d amqp.Delivery) { server.send(d.ReplyTo, transient) })
	}
	return workers(16, func(i int) func() {
		c := s.connect(i)
		replies := c.consume(call.ReplyTo, "", true)
		return func() {
			c.send(q, call)
			s.await(replies, 1)
		}
	})
}

func transactionsLoad(s *stage) []operation {
	q := drained(s)
	return workers(8, func(i int) func() {
		c := s.connect(i)
		c.do(func() error { return c.ch.Tx() })
		return func() {
			c.send(q, persistent)
			c.do(func() error { return c.ch.TxCommit() })
		}
	})
}

func getLoad(s *stage) []operation {
	const messages = 100
	q, in, out := s.replicated("q", nil), s.connect(0).confirming(), s.connect(1)
	return []operation{func() (taken int) {
		in.publish("", q, messages)
		for taken < messages && s.ctx.Err() == nil {
			out.do(func() error {
				d, ok, err := out.ch.Get(q, false)
				if !ok {
					return err
				}
				taken++
				return d.Ack(false)
			})
		}
		return taken
	}}
}

// tasks returns a load in which consumers with a prefetch of 1 share batches of the given number of messages.
func tasks(s *stage, workers, messages int) []operation {
	q, got := s.replicated("q", nil), make(chan amqp.Delivery, messages)
	for i := range workers {
		s.work(q, i+1, 1, got)
	}
	return rounds(s, "", q, messages, got)
}

func retryLoad(s *stage) []operation {
	q, got := s.replicated("work", nil), make(chan amqp.Delivery, 1000)
	wait := s.replicated("wait", amqp.Table{
		"x-message-ttl": int32(1), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": q,
	})
	s.work(q, 1, 500, got)
	return rounds(s, "", wait, cap(got), got)
}

// transientRound is how many messages the transient loads publish before they wait for the deliveries.
const transientRound = 2000

// transientQueue declares a queue that is neither durable nor replicated, on the first node.
func transientQueue(s *stage) (name string) {
	c, name := s.connect(0), "bench.plain."+s.prefix
	s.queues = append(s.queues, queue{name: name})
	c.do(func() error {
		_, err := c.ch.QueueDeclare(name, false, false, false, false, nil)
		return err
	})
	c.disconnect()
	return name
}

func transientLoad(s *stage) []operation {
	q, in := transientQueue(s), s.connect(0)
	got := s.connect(0).consume(q, "", true)
	return []operation{func() int {
		for range transientRound {
			in.send(q, transient)
		}
		return s.await(got, transientRound)
	}}
}

// batchedTransientLoad is transientLoad with package fastclient, because amqp091-go takes more processor time than the broker does.
func batchedTransientLoad(s *stage) []operation {
	q, in, out := transientQueue(s), s.connectFast(0), s.connectFast(0)
	var message *fastclient.Template
	s.do(func() error {
		message = in.Template(q, len(transient.Body), false)
		return out.Consume(q, 0, true)
	})
	return []operation{func() (delivered int) {
		s.do(func() error {
			for range transientRound {
				in.Publish(message, nil)
			}
			return in.Flush()
		})
		s.do(func() error {
			for ; delivered < transientRound; delivered++ {
				event, err := out.Next()
				if event.Kind != fastclient.Delivery {
					return cmp.Or(err, errConsumerEnded)
				}
			}
			return nil
		})
		return delivered
	}}
}
