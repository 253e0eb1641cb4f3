package measure

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/bench/load/fastclient"
)

// closeLimit is the timeout for closing a connection.
const closeLimit = 10 * time.Second

var (
	errStageOver     = errors.New("the load is over")
	errNacked        = errors.New("a message was refused")
	errConsumerEnded = errors.New("the broker has ended a consumer")
)

// stage holds the clients and queues of an everyday load, which is a benchmark that imitates a typical application. The first error ends
// the stage and turns all later steps into no-ops, so that a load's code needs no error checks and reads like that application.
type stage struct {
	target Target
	prefix string // of the names of its queues
	ctx    context.Context
	fail   context.CancelCauseFunc
	queues []queue
	tasks  sync.WaitGroup

	mu   sync.Mutex
	open map[*amqp.Connection]bool
}

func newStage(ctx context.Context, t Target, name string) *stage {
	s := &stage{target: t, open: map[*amqp.Connection]bool{}}
	s.prefix = fmt.Sprintf("%s%s.%s.%d", namePrefix, t.Kind, name, time.Now().UnixNano())
	s.ctx, s.fail = context.WithCancelCause(ctx)
	s.tasks.Go(func() { // closing the connections ends the calls that wait for the broker
		<-s.ctx.Done()
		s.mu.Lock()
		defer s.mu.Unlock()
		for conn := range s.open {
			s.tasks.Go(func() { _ = conn.CloseDeadline(time.Now().Add(closeLimit)) }) // it may be closed already
		}
	})
	return s
}

// do runs a step, unless the stage is over.
func (s *stage) do(step func() error) {
	if s.ctx.Err() != nil {
		return
	}
	if err := step(); err != nil {
		s.fail(err)
	}
}

// within runs f, and ends the stage if f takes longer than limit. It returns the error that has ended the stage, if any.
func (s *stage) within(limit time.Duration, f func()) error {
	late := time.AfterFunc(limit, func() { s.fail(fmt.Errorf("the broker has not finished after %v", limit)) })
	defer late.Stop()
	f()
	return context.Cause(s.ctx)
}

func (s *stage) close() error {
	s.fail(errStageOver)
	s.tasks.Wait()
	return cleanUp(s.target, s.queues)
}

// client is a connection with one channel.
type client struct {
	*stage
	conn *amqp.Connection
	ch   *amqp.Channel
}

// connect opens a client on the node with the given index, modulo the number of nodes, which spreads clients as a load balancer does.
func (s *stage) connect(node int) *client {
	c, nodes := &client{stage: s}, s.target.Cluster.Nodes()
	s.do(func() (err error) {
		if c.conn, c.ch, err = dialFull(nodes[node%len(nodes)].URI); err != nil {
			return err
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.ctx.Err() != nil {
			return c.conn.CloseDeadline(time.Now().Add(closeLimit))
		}
		s.open[c.conn] = true
		return nil
	})
	return c
}

// connectFast opens a connection of package fastclient, which is closed when the stage is over. The result is nil if the stage has failed.
func (s *stage) connectFast(node int) (conn *fastclient.Conn) {
	s.do(func() (err error) {
		if conn, err = fastclient.Dial(s.ctx, s.target.Cluster.Nodes()[node].URI); err != nil {
			return err
		}
		s.tasks.Go(func() {
			<-s.ctx.Done()
			_ = conn.Close() // the load has ended already
		})
		return nil
	})
	return conn
}

func (c *client) disconnect() {
	c.do(func() error {
		err := c.conn.Close()
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.open, c.conn)
		return err
	})
}

func (c *client) confirming() *client {
	c.do(func() error { return c.ch.Confirm(false) })
	return c
}

// declare declares a durable queue of the target's kind.
func (c *client) declare(name string, more amqp.Table) {
	args := argumentsOf(c.target.Kind)
	for key, value := range more {
		args[key] = value
	}
	c.do(func() error {
		_, err := c.ch.QueueDeclare(name, true, false, false, false, args)
		return err
	})
}

// replicated declares a queue of the target's kind on the first node. The queue is deleted when the stage is closed.
func (s *stage) replicated(what string, more amqp.Table) (name string) {
	name = s.prefix + "." + what
	s.queues = append(s.queues, queue{name: name})
	c := s.connect(0)
	c.declare(name, more)
	c.disconnect()
	return name
}

// subscription makes an exclusive queue with a binding.
func (c *client) subscription() (name string) {
	c.do(func() error {
		q, err := c.ch.QueueDeclare("", false, true, true, false, nil)
		name = q.Name
		return err
	})
	c.bind(name, "news."+name, "amq.topic")
	return name
}

func (c *client) bind(name, key, exchange string) {
	c.do(func() error { return c.ch.QueueBind(name, key, exchange, false, nil) })
}

func (c *client) delete(name string) {
	c.do(func() error {
		_, err := c.ch.QueueDelete(name, false, false, false)
		return err
	})
}

// send publishes to a queue without waiting.
func (c *client) send(name string, m amqp.Publishing) {
	c.do(func() error { return c.ch.Publish("", name, false, false, m) })
}

// publish sends n persistent messages and waits for their confirms.
func (c *client) publish(exchange, key string, n int) {
	c.do(func() (err error) {
		confirms := make([]*amqp.DeferredConfirmation, n)
		for i := range confirms {
			if confirms[i], err = c.ch.PublishWithDeferredConfirm(exchange, key, false, false, persistent); err != nil {
				return err
			}
		}
		for _, confirm := range confirms {
			if taken, err := confirm.WaitContext(c.ctx); !taken {
				return errors.Join(errNacked, err)
			}
		}
		return nil
	})
}

func (c *client) consume(name, tag string, noAck bool) (deliveries <-chan amqp.Delivery) {
	c.do(func() (err error) {
		deliveries, err = c.ch.Consume(name, tag, noAck, false, false, false, nil)
		return err
	})
	return deliveries
}

// each calls f for every delivery, until the stage is over.
func (s *stage) each(deliveries <-chan amqp.Delivery, f func(amqp.Delivery)) {
	s.tasks.Go(func() {
		for d, ok := s.next(deliveries); ok; d, ok = s.next(deliveries) {
			f(d)
		}
	})
}

func (s *stage) next(deliveries <-chan amqp.Delivery) (d amqp.Delivery, ok bool) {
	select {
	case d, ok = <-deliveries:
		if !ok {
			s.fail(errConsumerEnded)
		}
	case <-s.ctx.Done():
	}
	return d, ok
}

// work starts a consumer that acknowledges each message of a queue, and then sends it to the channel to, unless that is nil.
func (s *stage) work(name string, node, prefetch int, to chan<- amqp.Delivery) {
	c := s.connect(node)
	c.do(func() error { return c.ch.Qos(prefetch, 0, false) })
	s.each(c.consume(name, "", false), func(d amqp.Delivery) {
		s.do(func() error { return d.Ack(false) })
		if to == nil {
			return
		}
		select {
		case to <- d:
		case <-s.ctx.Done():
		}
	})
}

// await takes n deliveries, and returns n.
func (s *stage) await(deliveries <-chan amqp.Delivery, n int) int {
	for range n {
		s.next(deliveries)
	}
	return n
}
