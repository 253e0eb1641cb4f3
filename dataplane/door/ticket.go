package door

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
)

// ViaProperty is the client property of connections that a node has opened to another broker for a virtual host that moves. Its value is the
// address of the client that is passed through, or ViaMover for the connection that moves messages.
const (
	ViaProperty = "warren.via"
	ViaMover    = "mover"
)

// Resends is the client property of shovels, links and movers, and the capability of brokers that heed it. Such a client keeps a message that
// is refused, and publishes it again on the same channel. So a refusal makes no dead letter, and the queues that took the message the first
// time do not get it again.
const Resends = "warren.resends"

// Resends reports whether the client has the property Resends.
func (c *ConnectionInfo) Resends() bool { return c.ClientProperties[Resends] == true }

// Mover says whether the connection is the node's own that moves a virtual host's messages.
func (c *ConnectionInfo) Mover() bool {
	return c.User.System && c.ClientProperties[ViaProperty] == ViaMover
}

// Ticket says where a connection is served, and for how long. The zero value: here, for ever.
type Ticket struct {
	// Elsewhere connect to the nodes of another broker. The connection is passed through to the first that answers.
	Elsewhere []func(context.Context) (net.Conn, error)
	// Passed, if not nil, is told whether one of them has answered.
	Passed func(answered bool)
	// Adopted: the virtual host is being taken over from another broker, wherever it is served now.
	Adopted bool
	// Withheld are queues, sorted, that the client may consume from, but gets nothing from.
	Withheld []string
	// Revoked ends when the connection has to close.
	Revoked context.Context
	// Return is called once, when the connection can do nothing to any queue any more. It is set if Revoked is.
	Return func()
}

// ErrSealed is the cause of Ticket.Revoked in a cluster that is sealed.
var ErrSealed = errors.New("this cluster is sealed for a switch of sites; connect to the other site, or again later")

// Sealed reports whether a seal has revoked the ticket.
func (t *Ticket) Sealed() bool {
	return t.Revoked != nil && errors.Is(context.Cause(t.Revoked), ErrSealed)
}

// Withholds reports whether a queue is being moved, so that the client gets no messages from it.
func (t *Ticket) Withholds(queue string) bool {
	_, found := slices.BinarySearch(t.Withheld, queue)
	return found
}

// QueueIsMoving returns the refusal to purge or delete a withheld queue. Such a queue may look empty and unused, but has messages
// in the other cluster.
func QueueIsMoving() *Error {
	return Errorf(PreconditionFailed, "the queue is moving to another cluster; purge or delete it when the move has ended")
}

// takeTicket gets the connection's ticket from Config.Admit; a mover needs none. When the ticket is revoked, the connection is
// failed. A connection that is served here then returns the ticket as soon as its channels are closed, without waiting for the
// client.
func (c *Client) takeTicket() (err error) {
	if c.door.cfg.Admit == nil || c.Info.Mover() {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.Context, c.door.cfg.HandshakeTimeout)
	defer cancel()
	if c.Ticket, err = c.door.cfg.Admit(ctx, c.Info.VHost); err != nil || c.Ticket.Revoked == nil {
		return err
	}
	giveBack, revoked := sync.OnceFunc(c.Ticket.Return), make(chan struct{})
	stop := context.AfterFunc(c.Ticket.Revoked, func() {
		defer close(revoked)
		if c.Ticket.Sealed() {
			c.conn.Fail(Errorf(ConnectionForced, "%v", ErrSealed))
		} else {
			c.conn.Fail(Errorf(ConnectionForced, "vhost '%s' is moving to another cluster; connect again", c.Info.VHost))
		}
		if len(c.Ticket.Elsewhere) == 0 { // a client that is slow to answer must not hold up the others
			c.awaitChannels()
			giveBack()
		}
	})
	c.returnTicket = sync.OnceFunc(func() {
		if !stop() {
			<-revoked
		}
		giveBack()
	})
	return nil
}

// awaitChannels waits until the channels that are open now have been closed.
func (c *Client) awaitChannels() {
	for _, ch := range c.openChannels() {
		<-ch.closed
	}
}

// SiteProperty is a server property of AMQP 0-9-1. It tells apart the clusters that have the same name by default, and only those
// announce it.
const SiteProperty = "warren_site"

// PrefetchBytes is an argument of a consumer. A Warren stops delivering on the channel soon after so many bytes are
// unacknowledged, so that it holds no message that the client has no room for.
const PrefetchBytes = "x-prefetch-bytes"
