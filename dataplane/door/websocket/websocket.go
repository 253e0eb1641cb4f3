// Package websocket makes WebSockets look like streams, so that any protocol can be served over them.
//
// As with TLS, a listener returns connections before their handshake. So package door can limit silent clients as it does on every other
// port.
package websocket

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"unicode/utf8"

	library "github.com/coder/websocket"
)

// Options of a listener.
type Options struct {
	Path string
	// Subprotocols lists the subprotocols that a client may choose, in order of preference.
	Subprotocols []string
	// NeedSubprotocol refuses a client that offers none of them.
	NeedSubprotocol bool
	// RefuseText ends the WebSocket of a client that sends a text message.
	RefuseText bool
	// Origins lists the pages that may connect, such as https://*.example.com; an empty list allows all. Clients that are not browsers send
	// no origin, and are always admitted.
	Origins []string
	// OriginsKey is the group of configuration keys that sets Origins, for the texts of refusals.
	OriginsKey string
	// Binary sends every message as binary. Otherwise only messages that are not valid UTF-8 are binary.
	Binary   bool
	Compress bool
	// MaxMessage limits a message from the client, in bytes. With 0, only the carried protocol's own limits apply.
	MaxMessage int64
}

type listener struct {
	net.Listener
	options *Options
}

// NewListener accepts WebSockets on a listener, which may have TLS. Its connections are of type *Conn.
func NewListener(inner net.Listener, o Options) net.Listener { return listener{inner, &o} }

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return newConn(nc, l.options), nil
}

func newConn(nc net.Conn, o *Options) *Conn {
	return &Conn{Conn: nc, options: o, writing: make(chan struct{}, 1), frames: frameWriter{nc, make(chan struct{}, 1)}}
}

// Conn is the server's end of a WebSocket. Call Upgrade before Read and Write. An expired deadline ends the connection.
type Conn struct {
	net.Conn
	options       *Options
	authorization string
	foreignOrigin string
	fromOtherHost bool
	socket        *library.Conn
	message       io.Reader     // the message that is being read
	writing       chan struct{} // a lock, held while a message or a pong is being written
	frames        frameWriter
	pongs         pongs
}

// NetConn is the connection below the WebSocket.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// BasicAuth returns the credentials of the HTTP request.
func (c *Conn) BasicAuth() (user, password string, ok bool) {
	return (&http.Request{Header: http.Header{"Authorization": {c.authorization}}}).BasicAuth()
}

// Read reads the client's messages as one stream.
func (c *Conn) Read(b []byte) (n int, err error) {
	for n == 0 && err == nil && len(b) > 0 {
		if c.message == nil {
			if c.message, err = c.nextMessage(); err != nil {
				break
			}
		}
		if n, err = c.message.Read(b); err == io.EOF {
			c.message, err = nil, nil
		}
	}
	if library.CloseStatus(err) != -1 {
		err = io.EOF
	}
	return n, err
}

// ErrText reports that the client has sent a text message although the listener has RefuseText.
var ErrText = errors.New("the client has sent a text message, and this protocol has only binary ones")

// nextMessage returns a reader for the client's next message. With RefuseText, a text message closes the WebSocket.
func (c *Conn) nextMessage() (io.Reader, error) {
	kind, message, err := c.socket.Reader(context.Background())
	if err != nil || kind != library.MessageText || !c.options.RefuseText {
		return message, err
	}
	_ = c.socket.Close(library.StatusUnsupportedData, "only binary messages are allowed") // the connection ends even if this fails
	return nil, ErrText
}

// Write sends one message. Data that are not UTF-8 are sent as binary, because a browser would close the connection for such text.
func (c *Conn) Write(b []byte) (int, error) {
	kind := library.MessageText
	if c.options.Binary || !utf8.Valid(b) {
		kind = library.MessageBinary
	}
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	if err := c.socket.Write(context.Background(), kind, b); err != nil {
		return 0, err
	}
	return len(b), nil
}

// CloseWrite performs the WebSocket's closing handshake. It returns when the client has answered, or Close is called.
func (c *Conn) CloseWrite() error { return c.socket.Close(library.StatusNormalClosure, "") }
