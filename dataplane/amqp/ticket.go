package amqp

import (
	"context"
	"maps"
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

func (t *Ticket) withholds(queue string) bool {
	_, found := slices.BinarySearch(t.Withheld, queue)
	return found
}

// takeTicket asks Config.Admit, and has the connection closed when the ticket is revoked.
func (c *conn) takeTicket() (err error) {
	if c.srv.cfg.Admit == nil || c.info.Mover() {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.srv.cfg.HandshakeTimeout)
	defer cancel()
	if c.ticket, err = c.srv.cfg.Admit(ctx, c.info.VHost); err != nil || c.ticket.Revoked == nil {
		return err
	}
	giveBack, revoked := sync.OnceFunc(c.ticket.Return), make(chan struct{})
	stop := context.AfterFunc(c.ticket.Revoked, func() {
		defer close(revoked)
		c.fail(Errorf(ConnectionForced, "vhost '%s' is moving to another cluster; connect again", c.info.VHost))
		if len(c.ticket.Elsewhere) == 0 { // a client that is slow to answer must not hold up the others
			c.awaitChannels()
			giveBack()
		}
	})
	c.returnTicket = func() {
		if !stop() {
			<-revoked
		}
		giveBack()
	}
	return nil
}

func (c *conn) awaitChannels() {
	c.mu.Lock()
	channels := slices.Collect(maps.Keys(c.present))
	c.mu.Unlock()
	for _, ch := range channels {
		<-ch.done
	}
}
