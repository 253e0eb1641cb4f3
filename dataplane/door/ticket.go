package door

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
)

// This file ties a connection to the cluster that serves its virtual host. When an adoption switches the virtual host to the other cluster,
// or the cluster is sealed, no client may go on using the queues. So each connection gets a Ticket when it opens the virtual host. Revoking
// the ticket closes the connection, and returning the ticket reports that the connection is done with the queues.

// ViaProperty is a client property on the connections that a node opens to another broker during an adoption, the move of a virtual host
// between RabbitMQ and Warren. Its value is the address of the client that is passed through, or ViaMover for the mover, the connection
// that transfers the messages.
const (
	ViaProperty = "warren.via"
	ViaMover    = "mover"
)

// ResendsProperty is a client property of shovels, federation links and movers, and the capability of brokers that support it. Such a client keeps
// a refused message, and publishes it again on the same channel. So the refusal creates no dead letter, and queues that accepted the
// message the first time do not get it again.
const ResendsProperty = "warren.resends"

// HasResendsProperty reports whether the client has the property ResendsProperty.
func (c *ConnectionInfo) HasResendsProperty() bool {
	return c.ClientProperties[ResendsProperty] == true
}

// IsMover reports whether this is the node's own connection that transfers a virtual host's messages in an adoption.
func (c *ConnectionInfo) IsMover() bool {
	return c.User.System && c.ClientProperties[ViaProperty] == ViaMover
}

// Ticket is a connection's admission to a virtual host. It says which cluster serves the connection, and for how long. The zero value means
// this cluster, without a limit.
type Ticket struct {
	// ProxyDialers holds a dial function for each node of another broker. If it is not empty, the connection is passed through to the first
	// node that answers.
	ProxyDialers []func(context.Context) (net.Conn, error)
	// OnProxyResult, if not nil, is called with whether one of those nodes has answered.
	OnProxyResult func(answered bool)
	// Adopted is set if the virtual host is being taken over from another broker, whichever cluster serves it now.
	Adopted bool
	// Withheld lists, sorted, the queues that are being moved. The client may consume from them, but receives nothing.
	Withheld []string
	// Revoked ends when the connection has to close.
	Revoked context.Context
	// Return must be called once, when the connection can no longer affect any queue. It is set if Revoked is.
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
	if c.door.cfg.Admit == nil || c.Info.IsMover() {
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
		if len(c.Ticket.ProxyDialers) == 0 { // a client that is slow to answer must not hold up the others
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

// SiteProperty is a server property of AMQP 0-9-1. It distinguishes clusters that have the same default name, and only such clusters
// announce it.
const SiteProperty = "warren_site"

// PrefetchBytes is an argument of a consumer. A Warren node stops delivering on the channel soon after that many bytes are unacknowledged,
// so that it does not hand out messages for which the client has no room.
const PrefetchBytes = "x-prefetch-bytes"
