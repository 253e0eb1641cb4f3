package httplisten

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"

	"warren/dataplane/base/network/connlimit"
)

// limitedListener limits the number of open HTTP connections. Each connection occupies a place, which is a slot in a connlimit.Set. When
// all places are taken, a connection that has no request in progress is closed to make room for a new one.
type limitedListener struct {
	net.Listener
	ctx    context.Context // ends the wait for a place
	places *connlimit.Set
}

// Accept implements net.Listener.
func (l *limitedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	place, err := l.places.Take(l.ctx, c)
	if err != nil {
		return nil, err
	}
	return &limitedConn{c, place}, nil
}

type limitedConn struct {
	net.Conn
	place *connlimit.Slot
}

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	defer c.place.Release()
	return c.Conn.Close()
}

// withPlace puts the place of a connection that a limitedListener has accepted into the connection's context.
func withPlace(ctx context.Context, c net.Conn) context.Context {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	return connlimit.WithSlot(ctx, c.(*limitedConn).place)
}

// protectFromEviction protects a connection from eviction while h runs: MarkBusy begins the protection, and MarkIdle ends it. Using
// http.StateActive instead would protect the connection for too long, namely also while the server waits for the body of a refused request.
func protectFromEviction(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		place := connlimit.SlotFrom(r.Context())
		place.MarkBusy()
		defer place.MarkIdle()
		h.ServeHTTP(w, r)
	})
}
