package httplisten

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"

	"warren/dataplane/base/network/connlimit"
)

// limitedListener has no more connections than places. Those without a request make room for new ones.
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
	place *connlimit.Place
}

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	defer c.place.Leave()
	return c.Conn.Close()
}

// withPlace makes the context of a connection that a limitedListener has accepted.
func withPlace(ctx context.Context, c net.Conn) context.Context {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	return connlimit.WithPlace(ctx, c.(*limitedConn).place)
}

// keepingPlace keeps a connection's place while h runs. http.StateActive would keep it longer: while the server waits
// for the body of a request that was refused.
func keepingPlace(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		place := connlimit.From(r.Context())
		place.Keep()
		defer place.Offer()
		h.ServeHTTP(w, r)
	})
}
