package cutover

import (
	"maps"
	"net"
	"sync"
	"time"
)

// listedAfterClose is how long the old cluster may still list a connection that was closed.
const listedAfterClose = 10 * time.Second

// outgoing tracks this node's connections to the old clusters of adoptions. A RabbitMQ without statistics lists connections without their
// client properties, so only their addresses distinguish them from clients that are still connected there.
type outgoing struct {
	mu     sync.Mutex
	open   map[string]string  // the kind of each connection, by local address
	closed []closedConnection // oldest first
}

type closedConnection struct {
	address, kind string
	at            time.Time
}

// tracked is a connection that calls forget when it is closed, which moves it from outgoing.open to outgoing.closed.
type tracked struct {
	net.Conn
	forget func()
}

// Close implements net.Conn.
func (t tracked) Close() error {
	t.forget()
	return t.Conn.Close()
}

// Track lists a connection in Outgoing until shortly after it is closed.
func (g *Gate) Track(nc net.Conn, kind string) net.Conn {
	o, address := &g.outgoing, nc.LocalAddr().String()
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.open == nil {
		o.open = map[string]string{}
	}
	o.open[address] = kind
	return tracked{nc, sync.OnceFunc(func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.open, address)
		o.closed = append(o.recent(), closedConnection{address, kind, time.Now()})
	})}
}

// recent returns the connections closed within listedAfterClose, and forgets older ones. The caller holds mu.
func (o *outgoing) recent() []closedConnection {
	for len(o.closed) > 0 && time.Since(o.closed[0].at) > listedAfterClose {
		o.closed = o.closed[1:]
	}
	return o.closed
}

// Outgoing returns the kinds of the tracked connections by their local addresses.
func (g *Gate) Outgoing() map[string]string {
	o, all := &g.outgoing, map[string]string{}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, c := range o.recent() {
		all[c.address] = c.kind
	}
	maps.Copy(all, o.open)
	return all
}
