package session

import (
	"context"
	"slices"

	"warren/dataplane/broker/clients/firehose"
	"warren/dataplane/broker/cluster/events"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/metadata/state"
)

// traced reports whether the firehose traces the messages of the channel's virtual host.
func (c *channel) traced() bool { return c.service.cfg.Routes.IsTraced(c.vhost) }

// tapChannel describes the channel for the headers of traced messages.
func (c *channel) tapChannel() firehose.Channel {
	return firehose.Channel{VHost: c.vhost, Connection: c.sess.info.Name(), User: c.sess.info.User.Name, Number: c.info.Number}
}

// tracePublish copies a message that was routed just now to the firehose.
func (c *channel) tracePublish(m *message.Message) {
	var queues []string
	c.service.cfg.Node.View(func(s *state.State) {
		for _, target := range c.targets {
			if q, ok := s.QueueByID(uint64(target.ID())); ok {
				queues = append(queues, q.Name)
			}
		}
	})
	c.service.cfg.Tracer.Published(c.tapChannel(), *m, queues)
}

// traceDeliveries copies deliveries to the firehose. It is called with mu held.
func (c *channel) traceDeliveries(ds []origin.Delivery) {
	ch := c.tapChannel()
	for _, d := range ds {
		if k, consumes := c.consumers[d.Tag]; consumes {
			c.service.cfg.Tracer.Delivered(ch, d.Message, k.Queue, d.Redelivered)
		}
	}
}

// consumerEvent tells observers that a consumer has come or gone.
func (c *channel) consumerEvent(name string, k consumer) {
	c.event(name, func() []any { return events.OfConsumer(k.Consumer, c.sess.DescribeChannel(c.info)) })
}

func (c *channel) event(name string, fields func() []any) {
	if publish := c.service.cfg.Event; publish != nil {
		publish(name, fields)
	}
}

// publishCloseEvents tells observers that the channel is closed, and its consumers with it.
func (c *channel) publishCloseEvents() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range c.consumers {
		c.consumerEvent("consumer.deleted", k)
	}
	c.event("channel.closed", func() []any {
		about := c.sess.DescribeChannel(c.info)
		about.Consumers = uint64(len(c.consumers))
		return events.OfChannel(about)
	})
}

// provideEventExchange creates the event exchange when an administrator binds to it. Other users cannot create it that way, because events
// reveal activity in all virtual hosts.
func (c *topology) provideEventExchange(ctx context.Context) error {
	var needed bool
	c.service.cfg.Node.View(func(s *state.State) {
		_, exists := s.Exchange(c.vhost, state.EventExchange)
		u, known := s.User(c.sess.info.User.Name)
		// Rights is nil if the metadata decide the user's permissions.
		needed = !exists && known && c.sess.info.User.Rights == nil && slices.Contains(u.Tags, "administrator")
	})
	if !needed || c.vhost != c.service.cfg.EventVhost {
		return nil
	}
	_, err := c.propose(ctx, state.DeclareEventExchange(c.vhost))
	return refusal(err)
}
