package amqp

import (
	"bufio"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
)

// oldNodeTimeout is how long one node of the old cluster has to complete a client's login, before the next node is tried.
const oldNodeTimeout = 3 * time.Second

// upstreamConn is the connection to the old cluster of an adoption, to which a client is passed through.
type upstreamConn struct {
	net.Conn
	fr codec.FrameReader
}

// openOldCluster logs in at the old cluster with the client's own credentials, and sets c.upstream. It tries the old cluster's nodes in
// turn, until one accepts or refuses the client. The error is a *door.Error.
func (c *conn) openOldCluster() (err error) {
	switch vhost := c.info.VHost; {
	case c.client.LocalUser != nil:
		return door.Errorf(door.NotAllowed, "vhost '%s' is served by the old cluster: see warren adopt status", vhost)
	case c.info.Mechanism == external:
		return door.Errorf(door.NotAllowed, "vhost '%s' is served by the old cluster, and a login by certificate cannot be passed on", vhost)
	}
	// Ticket.OnProxyResult is told whether any node of the old cluster has answered. A refusal counts as an answer.
	answered := true
	if c.client.Ticket.OnProxyResult != nil {
		defer func() { c.client.Ticket.OnProxyResult(answered) }()
	}
	// ProxyDialers has a dial function for each node of the old cluster.
	for _, dial := range c.client.Ticket.ProxyDialers {
		var refused *door.Error
		err = c.tryOldNode(dial)
		// InternalError and ConnectionForced concern one node and not the client, so the next node is tried.
		finalRefusal := errors.As(err, &refused) && refused.Code != door.InternalError && refused.Code != door.ConnectionForced
		if err == nil || finalRefusal {
			return err
		}
	}
	answered = c.ctx.Err() != nil // a failure because the client left does not count against the old cluster
	c.log.Warn("cannot pass a connection through", "vhost", c.info.VHost, "error", err)
	return door.Errorf(door.ConnectionForced, "vhost '%s' is served by the old cluster, which cannot be reached; connect again", c.info.VHost)
}

// tryOldNode connects to one node of the old cluster and logs in there within oldNodeTimeout. On success it sets c.upstream.
func (c *conn) tryOldNode(dial func(context.Context) (net.Conn, error)) error {
	ctx, cancel := context.WithTimeout(c.ctx, oldNodeTimeout)
	defer cancel()
	nc, err := dial(ctx)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() }) // the deferred cancel also triggers this after a failure
	f := &upstreamConn{nc, codec.FrameReader{In: bufio.NewReaderSize(nc, readSize), Max: max(c.info.FrameMax, codec.InitialFrameMax)}}
	if err := f.logIn(c.login, c.info); err != nil {
		return err
	}
	if !stop() {
		return ctx.Err()
	}
	c.upstream = f
	return nil
}

// logIn runs the handshake with the old cluster. It negotiates the frame size and the heartbeat that the client has negotiated
// here, so that frames and heartbeats can pass unchanged.
func (f *upstreamConn) logIn(login codec.ConnectionStartOk, client *door.ConnectionInfo) error {
	// ViaProperty tells the old cluster the client's real address, and lets Warren recognise a connection that leads back to itself.
	login.ClientProperties = door.Table{door.ViaProperty: client.Remote.String()}
	maps.Copy(login.ClientProperties, client.ClientProperties)
	if _, err := io.WriteString(f, codec.ProtocolHeader); err != nil {
		return err
	}
	if err := f.callMethod(&codec.ConnectionStart{}); err != nil {
		return err
	}
	var offer codec.ConnectionTune
	if err := f.callMethod(&offer, &login); err != nil {
		return err
	}
	if offer.FrameMax != 0 && offer.FrameMax < client.FrameMax {
		return door.Errorf(door.NotAllowed, "the old cluster accepts frames of %d bytes at most: give Warren the same frame_max", offer.FrameMax)
	}
	tuned := codec.ConnectionTuneOk{ChannelMax: client.ChannelMax, FrameMax: client.FrameMax, Heartbeat: client.HeartbeatSeconds}
	if offer.ChannelMax != 0 {
		tuned.ChannelMax = min(tuned.ChannelMax, offer.ChannelMax)
	}
	return f.callMethod(&codec.ConnectionOpenOk{}, &tuned, &codec.ConnectionOpen{VirtualHost: client.VHost})
}

// callMethod sends methods and reads the answer into want. A refusal is an *Error.
func (f *upstreamConn) callMethod(want codec.Method, send ...codec.Method) error {
	err := codec.ExchangeMethods(f, &f.fr, want, send...)
	if refusal, ok := err.(*door.Error); ok {
		return door.Errorf(refusal.Code, "the old cluster says: %v", refusal)
	}
	return err
}
