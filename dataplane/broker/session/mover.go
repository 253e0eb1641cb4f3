package session

import (
	"context"

	"warren/dataplane/broker/queueproxy"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// What is different for the channels of an adoption's mover (adoption.md, Moving messages), and of shovels and links.

// marksOf tells the queues what kind of publisher a connection is.
func marksOf(c *door.ConnectionInfo) (marks uint64) {
	if c.Resends() {
		marks |= protocol.ResendMark
	}
	if c.Mover() {
		marks |= protocol.AdoptMark
	}
	return marks
}

// QueueDeclare implements door.ChannelBackend.
func (c *channel) QueueDeclare(ctx context.Context, d door.QueueDeclare) (door.QueueInfo, error) {
	c.via = ""
	return c.topology.QueueDeclare(ctx, d)
}

// ExchangeDeclare implements door.ChannelBackend.
func (c *channel) ExchangeDeclare(ctx context.Context, d door.ExchangeDeclare) error {
	if c.into != nil {
		c.via = d.Name
	}
	return c.topology.ExchangeDeclare(ctx, d)
}

// routeMoved is route for a mover. A message keeps its exchange, and goes where the hash exchange via sends it, or else to the queue into.
func (c *channel) routeMoved(m *message.Message) ([]*queueproxy.Proxy, error) {
	c.targets = c.targets[:0]
	if c.via != "" {
		hashed := *m
		hashed.Exchange = c.via
		err := c.service.cfg.Routes.Route(c.vhost, &hashed, &c.scratch, func(q *state.Queue) {
			if !q.Exclusive && !q.AutoDelete { // after a forced move, clients bind such queues while the backlog arrives
				c.targets = append(c.targets, c.service.proxy(q))
			}
		})
		if err != nil || len(c.targets) > 0 {
			return c.targets, err
		}
	}
	q, err := c.sess.queue(c.into.Name)
	if err != nil {
		return nil, err
	}
	c.targets = append(c.targets, c.service.proxy(q))
	return c.targets, nil
}
