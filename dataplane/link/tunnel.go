package link

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

// A tunnel is a connection to a node that a third node, the carrier, relays byte for byte. The two ends do their usual handshakes inside
// it, so an encrypted link stays encrypted from end to end.

const (
	// maxCarriers is through how many nodes one tunnel may lead.
	maxCarriers = 3
	// carriedBytes is about how many bytes a carrier buffers in each direction. Heartbeats cannot overtake those bytes.
	carriedBytes = 64 << 10
)

// tunnelRequest opens a connection of protoTunnel, and is answered by a wireAck.
type tunnelRequest struct {
	// To is a peer of the carrier. Without one, the carrier sends back what it receives.
	To string `msgpack:"to"`
	// Via are the further carriers.
	Via string `msgpack:"via"`
}

// carrierSeparator separates the names of the carriers in a detour, which are listed from the nearest on.
const carrierSeparator = ", "

// reversedRoute is a detour as its other end sees it.
func reversedRoute(via string) string {
	carriers := strings.Split(via, carrierSeparator)
	slices.Reverse(carriers)
	return strings.Join(carriers, carrierSeparator)
}

// dialer connects to a node by a detour, or directly if via is empty.
func (t *Transport) dialer(node, via string) Dialer {
	if via == "" {
		return t.cfg.Dial
	}
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		first, further, _ := strings.Cut(via, carrierSeparator)
		conn, err := t.openTunnel(ctx, t.cfg.Dial, first, tunnelRequest{To: node, Via: further})
		if err != nil { // the carrier's refusal says nothing about the node
			return nil, fmt.Errorf("through %s: %s", via, err.Error())
		}
		return conn, nil
	}
}

// openTunnel connects and authenticates to a carrier, and sends the request. It returns the bare socket, whose bytes the carrier then relays or
// echoes.
func (t *Transport) openTunnel(ctx context.Context, dial Dialer, carrier string, request tunnelRequest) (net.Conn, error) {
	p := t.peer(carrier)
	if p == nil {
		return nil, fmt.Errorf("%w: %s", ErrUnknownPeer, carrier)
	}
	own := t.identity()
	own.To = carrier
	return t.withCookies(func(cookie []byte) (net.Conn, error) {
		return dial.try(ctx, p.address(), t.cfg.ClientTLS, func(c net.Conn) (net.Conn, error) {
			conn, err := clientAuth(c, protoTunnel, cookie, own)
			if err == nil {
				err = writeMessage(conn, request)
			}
			var ack wireAck
			if err == nil {
				err = readMessage(conn, &ack)
			}
			if err == nil && ack.Code != codeOK {
				err = fmt.Errorf("%.500s", ack.Text)
			}
			return rawSocket(conn), err
		})
	})
}

// rawSocket returns the socket below a connection's TLS and tracking. Both ends of a tunnel can leave TLS after the request and its answer,
// because neither has sent anything else.
func rawSocket(conn net.Conn) net.Conn {
	for {
		switch c := conn.(type) {
		case *tls.Conn:
			conn = c.NetConn()
		case *trackedConn:
			conn = c.Conn
		default:
			return conn
		}
	}
}

// serveTunnel serves a connection of protoTunnel. It reads the request, and then copies bytes between the caller and the peer that the request names,
// until either side ends. Without a peer, it sends the caller's bytes back.
func (t *Transport) serveTunnel(conn net.Conn) {
	near := rawSocket(conn)
	defer conn.Close()
	defer near.Close() // closed first, or TLS would write its close notification into the tunnel
	defer context.AfterFunc(t.ctx, func() { _ = near.Close() })()
	_ = conn.SetDeadline(time.Now().Add(2 * HandshakeTimeout))
	var request tunnelRequest
	if readMessage(conn, &request) != nil {
		return
	}
	far := near
	if request.To != "" {
		var err error
		if far, err = t.dialTunnelTarget(request); err != nil {
			_ = writeMessage(conn, wireAck{codeUnknownPeer, err.Error()})
			return
		}
		defer far.Close()
	}
	if errors.Join(writeMessage(conn, wireAck{}), conn.SetDeadline(time.Time{})) != nil {
		return
	}
	if far == near { // an echo
		pump(near, near, io.Discard)
		return
	}
	var back sync.WaitGroup
	back.Go(func() { pump(near, far, &relayMeter{t: t}) })
	pump(far, near, &relayMeter{t: t})
	back.Wait()
}

// dialTunnelTarget connects to the peer that a tunnel leads to. It dials no other address.
func (t *Transport) dialTunnelTarget(request tunnelRequest) (net.Conn, error) {
	s, err := t.currentSession(request.To)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(t.ctx, HandshakeTimeout)
	defer cancel()
	return t.dialer(request.To, request.Via)(ctx, "tcp", s.p.address())
}

// pump copies one direction of a tunnel, and closes both connections when it ends. It also writes all bytes to meter.
func pump(to, from net.Conn, meter io.Writer) {
	if tcp, ok := to.(*net.TCPConn); ok {
		_ = setUnsentLimit(tcp, carriedBytes) // if this fails, heartbeats only wait longer
	}
	// The wrappers keep the kernel from splicing, which would put a buffer of a mebibyte in between.
	_, _ = io.CopyBuffer(struct{ io.Writer }{to}, io.TeeReader(from, meter), make([]byte, carriedBytes))
	_ = to.Close()
	_ = from.Close()
}
