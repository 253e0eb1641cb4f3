package measure

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// Curve describes one scalability measurement, which adds more and more objects of one kind to a cluster, such as queues or connections.
// Its add function raises their number from one of Sizes to the next.
type Curve struct {
	Name  string // the objects, in the plural
	Title string // heading in the report
	About string // a sentence for the reader of the figures
	Sizes []int  // ascending

	add      func(s *growthRun, ctx context.Context, from, to int) error
	failover bool // a node is killed at each size
}

// Curves returns all curves that Grow can measure.
func Curves() []Curve {
	sizes := []int{10, 100, 1000, 10_000}
	return []Curve{
		{"queues", "Queues", "The queues are durable and mirrored on all nodes. The measured messages pass one more queue.",
			sizes, (*growthRun).addQueues, true},
		{"connections", "Connections", "Each connection has one channel and is idle.",
			sizes, (*growthRun).addConnections, false},
		{"consumers", "Consumers", "All consumers read the same queue, with a prefetch of 10.",
			sizes, (*growthRun).addConsumers, false},
		{"bindings", "Bindings", "The bindings are patterns of one topic exchange, and one of them matches the messages.",
			sizes, (*growthRun).addBindings, false},
		{"vhosts", "Virtual hosts", "The virtual hosts are empty, and one client imports them as definitions.",
			sizes, (*growthRun).addVhosts, false},
		{"priorities", "Priorities", "One queue has so many priorities, and the messages use all of them.",
			[]int{1, 10, 100, 255}, (*growthRun).addPriorities, false},
		{"messages", "Deep queues", "So many messages wait in the queue that the measured messages pass.",
			append(sizes, 100_000, 1_000_000), (*growthRun).addMessages, false},
		{"mebibytes", "Large messages", "One message of this size goes to another mirrored queue, while small messages are published one at a time.",
			[]int{1, 10, 30, 100}, (*growthRun).addLarge, false},
	}
}

func (s *growthRun) addQueues(ctx context.Context, from, to int) error {
	return s.each(ctx, from, to, func(ch *amqp.Channel, i int) error {
		_, err := ch.QueueDeclare(fmt.Sprintf("%s.%d", s.queue, i), true, false, false, false, nil)
		return err
	})
}

func (s *growthRun) addConnections(ctx context.Context, from, to int) error {
	return s.each(ctx, from, to, func(_ *amqp.Channel, i int) error {
		_, err := s.connect(i)
		return err
	})
}

func (s *growthRun) addConsumers(ctx context.Context, from, to int) error {
	return s.each(ctx, from, to, func(ch *amqp.Channel, _ int) error {
		return s.consume(ch, 10, func() bool { return true })
	})
}

func (s *growthRun) addBindings(ctx context.Context, from, to int) error {
	s.exchange, s.key = "amq.topic", "orders.0.new"
	return s.each(ctx, from, to, func(ch *amqp.Channel, i int) error {
		return ch.QueueBind(s.queue, fmt.Sprintf("*.%d.#", i), s.exchange, false, nil)
	})
}

// addPriorities declares the queue anew, since a queue's number of priorities cannot be changed.
func (s *growthRun) addPriorities(_ context.Context, _, to int) error {
	_, err := s.channels[0].QueueDelete(s.queue, false, false, false)
	if err == nil {
		_, err = s.channels[0].QueueDeclare(s.queue, true, false, false, false, amqp.Table{"x-max-priority": int32(to)})
	}
	return err
}

func (s *growthRun) addMessages(ctx context.Context, from, to int) error {
	return s.publish(ctx, func(sent int) bool { return from+sent < to })
}

func (s *growthRun) addVhosts(ctx context.Context, from, to int) error {
	var names []string
	for i := from; i < to; i++ {
		names = append(names, fmt.Sprint("growth-", i))
	}
	return s.t.Cluster.AddVhosts(ctx, names)
}

// addLarge publishes one message of the given size, and records the longest confirm time of the small messages that are published
// meanwhile.
func (s *growthRun) addLarge(ctx context.Context, _, mebibytes int) error {
	small, large := s.channels[0], s.channels[len(s.t.Cluster.Nodes())%growers] // two channels on the same node
	q, err := large.QueueDeclare(s.queue+".large", true, false, false, false, nil)
	if err = errors.Join(err, small.Confirm(false), large.Confirm(false)); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- publishOne(ctx, large, q.Name, mebibytes<<20) }()
	for s.waited = 0; len(done) == 0 && err == nil; {
		began := time.Now()
		err = publishOne(ctx, small, s.queue, s.p.Size)
		s.waited = max(s.waited, time.Since(began))
	}
	return errors.Join(err, <-done)
}

func publishOne(ctx context.Context, ch *amqp.Channel, queue string, size int) error {
	confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, size)})
	if err != nil {
		return fmt.Errorf("publish %d bytes: %w", size, err)
	}
	return awaitConfirm(ctx, confirm)
}

func awaitConfirm(ctx context.Context, c *amqp.DeferredConfirmation) error {
	if ok, err := c.WaitContext(ctx); !ok {
		return errors.Join(errors.New("a message was not confirmed"), err)
	}
	return nil
}
