package session

import (
	"context"

	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// This file has the special rules for the channels of shovels, federation links and movers. A mover is the connection that copies messages
// from the old cluster during an adoption (adoption.md, Moving messages).

// channelMarksOf returns the bits that are set in the IDs of a connection's channels to tell the queues that the publisher resends
// refused messages, or is a mover.
func channelMarksOf(c *door.ConnectionInfo) (marks uint64) {
	if c.HasResendsProperty() {
		marks |= protocol.ResendMark
	}
	if c.IsMover() {
		marks |= protocol.AdoptMark
	}
	return marks
}

// QueueDeclare implements door.ChannelBackend. A mover declares each queue before it sends that queue's messages, so the
// declaration also ends the routing through the previous queue's hash exchange.
func (c *channel) QueueDeclare(ctx context.Context, d door.QueueDeclare) (door.QueueInfo, error) {
	c.moverExchange = ""
	return c.topology.QueueDeclare(ctx, d)
}

// ExchangeDeclare implements door.ChannelBackend. If a mover declares an exchange after a queue, the messages that follow are
// routed through that exchange; see routeMoved.
func (c *channel) ExchangeDeclare(ctx context.Context, d door.ExchangeDeclare) error {
	if c.moverQueue != nil {
		c.moverExchange = d.Name
	}
	return c.topology.ExchangeDeclare(ctx, d)
}

// routeMoved is route for a mover. A moved message was already routed in the old cluster, so it keeps the name of its original exchange,
// but is not routed by that exchange again. It goes to c.moverQueue, the queue that the mover has declared last. If the mover has declared
// a hash exchange since (c.moverExchange), that exchange chooses the queue instead, and c.moverQueue is only the fallback.
func (c *channel) routeMoved(m *message.Message) ([]*queueproxy.Proxy, error) {
	c.targets = c.targets[:0]
	if c.moverExchange != "" {
		hashed := *m
		hashed.Exchange = c.moverExchange
		err := c.service.cfg.Routes.Route(c.vhost, &hashed, &c.scratch, func(q *state.Queue) {
			if !q.Exclusive && !q.AutoDelete { // after a forced move, clients bind such queues while the backlog arrives
				c.targets = append(c.targets, c.service.proxy(q))
			}
		})
		if err != nil || len(c.targets) > 0 {
			return c.targets, err
		}
	}
	q, err := c.sess.queue(c.moverQueue.Name)
	if err != nil {
		return nil, err
	}
	c.targets = append(c.targets, c.service.proxy(q))
	return c.targets, nil
}
