package amqpclient

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/dataplane/message/field"
)

const (
	bufferSize = 8 << 10 // the reader's buffer
	// maxOutboundBuffer is how many bytes may wait to be written before a publish blocks.
	maxOutboundBuffer = 256 << 10
)

// ErrClosed is the cause of a channel or connection that its owner has closed.
var ErrClosed = errors.New("the channel or connection is not open")

// Login holds the credentials and settings with which a node connects to a broker.
type Login struct {
	VHost, User, Password string
	// Mechanisms are PLAIN, AMQPLAIN or EXTERNAL. The first that the broker offers is used.
	Mechanisms []string
	Properties door.Table
	// Heartbeat, FrameMax and ChannelMax are upper bounds. With 0 there are no heartbeats, and the broker's limits apply.
	Heartbeat  time.Duration
	FrameMax   uint32
	ChannelMax uint16
	// Local is set if the broker is this node, which accepts content headers of any size from a client with the property door.ResendsProperty.
	Local bool
	// CallTimeout, if not 0, is how long a channel waits for an answer before it closes itself.
	CallTimeout time.Duration
	// Budget, if not nil, is the memory that the connection's windows share with those of other connections. A Window limits the bytes of
	// one channel's deliveries that its user has not released yet.
	Budget *Budget
}

// Offer is what a broker has proposed in the handshake. A limit of 0 means none.
type Offer struct {
	Mechanisms []string
	ChannelMax uint16
	FrameMax   uint32
	Heartbeat  uint16 // seconds
}

// Conn is a connection to a broker. Its methods may be called from any goroutine.
type Conn struct {
	// ServerProperties holds the properties that the broker has announced.
	ServerProperties door.Table
	Offer            Offer

	nc        net.Conn
	fr        codec.FrameReader
	tuned     codec.ConnectionTuneOk // the negotiated limits
	timeout   time.Duration
	budget    *Budget
	local     bool
	maxHeader int // the largest content header that the broker takes
	workers   sync.WaitGroup
	done      chan struct{}
	pending   chan struct{} // signals the writer that out is not empty

	mu       sync.Mutex
	changed  *sync.Cond // signalled when out has shrunk, a window has room, an answer is awaited, or the connection or a channel has ended
	out      []byte     // encoded frames that the writer has not taken yet
	methods  int        // how many methods out holds; see maxUnwrittenMethods
	channels map[uint16]*Channel
	awaited  int // how many answers are awaited; see expectAnswer
	// admitting is set while the reader waits for room for a delivery, in Window.admit.
	admitting bool
	lastAck   time.Time // the time of the last acknowledgement on any channel
	blocked   string    // the reason of the broker's connection.blocked, or ""
	err       error
}

// Connect logs in over nc, which it closes if it fails. The caller bounds the handshake with a deadline on nc. A refusal is an *Error.
func Connect(nc net.Conn, l Login) (*Conn, error) {
	c := &Conn{
		nc: nc, timeout: l.CallTimeout, budget: l.Budget, local: l.Local,
		fr:   codec.FrameReader{In: bufio.NewReaderSize(nc, bufferSize), Max: codec.LargestFrame},
		done: make(chan struct{}), pending: make(chan struct{}, 1), channels: map[uint16]*Channel{},
	}
	c.changed = sync.NewCond(&c.mu)
	err := c.logIn(l)
	if err == nil {
		err = nc.SetDeadline(time.Time{})
	}
	if err != nil {
		_ = nc.Close() // err is the error that matters
		return nil, err
	}
	c.workers.Go(func() { c.fail(RecoverPanic(c.read)) })
	c.workers.Go(func() { c.fail(c.write()) })
	return c, nil
}

// logIn runs the client's side of the handshake, and sets the broker's properties and the negotiated limits.
func (c *Conn) logIn(l Login) error {
	if _, err := io.WriteString(c.nc, codec.ProtocolHeader); err != nil {
		return fmt.Errorf("send the protocol header: %w", err)
	}
	var start codec.ConnectionStart
	if err := codec.ExchangeMethods(c.nc, &c.fr, &start); err != nil {
		return err
	}
	c.ServerProperties = start.ServerProperties
	login, err := l.answer(strings.Fields(start.Mechanisms))
	if err != nil {
		return err
	}
	var offer codec.ConnectionTune
	if err := codec.ExchangeMethods(c.nc, &c.fr, &offer, login); err != nil {
		return err
	}
	c.Offer = Offer{strings.Fields(start.Mechanisms), offer.ChannelMax, offer.FrameMax, offer.Heartbeat}
	c.tuned = codec.ConnectionTuneOk{
		ChannelMax: min(cmp.Or(l.ChannelMax, math.MaxUint16), cmp.Or(offer.ChannelMax, math.MaxUint16)),
		FrameMax:   min(cmp.Or(l.FrameMax, codec.LargestFrame), cmp.Or(offer.FrameMax, codec.LargestFrame)),
		Heartbeat:  min(uint16(min(l.Heartbeat/time.Second, math.MaxUint16)), cmp.Or(offer.Heartbeat, math.MaxUint16)),
	}
	if c.tuned.FrameMax < codec.FrameMinSize {
		return fmt.Errorf("frame_max is %d, and must be at least %d", c.tuned.FrameMax, codec.FrameMinSize)
	}
	c.maxHeader = int(c.tuned.FrameMax - codec.FrameOverhead)
	if l.Local && l.Properties[door.ResendsProperty] == true {
		c.maxHeader = codec.LargestFrame - codec.FrameOverhead
	}
	return codec.ExchangeMethods(c.nc, &c.fr, &codec.ConnectionOpenOk{}, &c.tuned, &codec.ConnectionOpen{VirtualHost: l.VHost})
}

// answer makes connection.start-ok, with the first of the login's mechanisms that the broker offers.
func (l Login) answer(offered []string) (*codec.ConnectionStartOk, error) {
	i := slices.IndexFunc(l.Mechanisms, func(m string) bool { return slices.Contains(offered, m) })
	if i < 0 {
		return nil, fmt.Errorf("the broker offers the login mechanisms %v, and none of %v", offered, l.Mechanisms)
	}
	m := &codec.ConnectionStartOk{Mechanism: l.Mechanisms[i], Locale: "en_US", ClientProperties: door.Table{"capabilities": door.Table{
		"connection.blocked": true, "consumer_cancel_notify": true, "basic.nack": true, "publisher_confirms": true,
		"exchange_exchange_bindings": true, "authentication_failure_close": true,
	}}}
	maps.Copy(m.ClientProperties, l.Properties)
	switch m.Mechanism {
	case "PLAIN":
		m.Response = "\x00" + l.User + "\x00" + l.Password
	case "AMQPLAIN":
		m.Response = string(field.AppendOwnTable(nil, door.Table{"LOGIN": l.User, "PASSWORD": l.Password})[4:]) // AMQPLAIN omits the table's length
	}
	return m, nil
}

// HasReplyCode reports whether err is a broker's exception with that code.
func HasReplyCode(err error, code uint16) bool {
	var e *door.Error
	return errors.As(err, &e) && e.Code == code
}

// Done is closed when the connection has ended.
func (c *Conn) Done() <-chan struct{} { return c.done }

// Err is why the connection has ended; nil while it is open.
func (c *Conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Blocked is the reason for which the broker blocks publishers; "" if it does not.
func (c *Conn) Blocked() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.blocked
}

// Close ends the connection. When it returns, the broker has read all output, unless that took longer than limit.
func (c *Conn) Close(limit time.Duration) {
	c.awaitAckHeadStart(&c.lastAck)
	// The reader must continue even if the windows are full, or close-ok would be stuck behind a delivery.
	defer c.expectAnswer()()
	c.mu.Lock()
	c.send(0, &codec.ConnectionClose{ReplyCode: door.ReplySuccess, ReplyText: "Goodbye"})
	c.mu.Unlock()
	cut := time.AfterFunc(limit, func() { c.fail(ErrClosed) })
	defer cut.Stop()
	c.workers.Wait()
}

// fail ends the connection and its channels. Only the first cause is recorded.
func (c *Conn) fail(cause error) {
	c.mu.Lock()
	if c.err == nil {
		c.err = cause
		close(c.done)
		for _, ch := range c.channels {
			ch.end(cause)
		}
		c.changed.Broadcast()
	}
	c.mu.Unlock()
	_ = c.nc.Close() // cause is the error that matters
}

// send queues a method for the writer, and never waits. It is called with mu held.
func (c *Conn) send(channel uint16, m codec.Method) {
	c.out = codec.AppendMethodFrame(c.out, channel, m)
	if _, binds := m.(*codec.QueueBind); !binds { // a federation link may send any number of bindings without waiting
		c.methods++
	}
	notify(c.pending)
}

// notify puts a token into c without blocking.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// write is the writer's goroutine. It sends what has gathered in c.out, and heartbeats, until the connection ends or a write
// fails.
func (c *Conn) write() error {
	var beat <-chan time.Time
	if c.tuned.Heartbeat > 0 {
		ticker := time.NewTicker(time.Duration(c.tuned.Heartbeat) * time.Second / 2)
		defer ticker.Stop()
		beat = ticker.C
	}
	var batch []byte
	for {
		select {
		case <-c.done:
			return ErrClosed
		case <-beat:
			batch = append(batch[:0], codec.HeartbeatPayload...)
		case <-c.pending:
			c.mu.Lock()
			batch, c.out, c.methods = c.out, batch[:0], 0
			c.changed.Broadcast()
			c.mu.Unlock()
		}
		if _, err := c.nc.Write(batch); err != nil {
			select { // the reader may be about to learn the broker's reason
			case <-c.done:
			case <-time.After(time.Second):
			}
			return fmt.Errorf("the connection was lost: %w", err)
		}
		if cap(batch) > 4*maxOutboundBuffer {
			batch = nil
		}
	}
}

// read is the reader's goroutine. It dispatches frames until either side closes the connection, or the broker has been silent for
// three heartbeat intervals. It returns why the connection has ended.
func (c *Conn) read() error {
	silence := 3 * time.Duration(c.tuned.Heartbeat) * time.Second
	var renewed time.Time
	for {
		if silence > 0 && time.Since(renewed) > silence/10 {
			renewed = time.Now()
			_ = c.nc.SetReadDeadline(renewed.Add(silence)) // it fails only on a closed connection, and so does the read
		}
		p, err := codec.ReadPacket(&c.fr)
		if err != nil {
			return fmt.Errorf("the connection was lost: %v", err) // not wrapped: a framing error here is no refusal by the broker
		}
		var closing codec.ConnectionClose
		switch {
		case p.Is(&closing):
			_ = c.nc.SetWriteDeadline(time.Now().Add(time.Second))
			_, _ = c.nc.Write(codec.AppendMethodFrame(nil, 0, &codec.ConnectionCloseOk{})) // the connection ends in any case
			return codec.RemoteError(closing.ReplyCode, closing.ReplyText)
		case p.Method() == codec.IDConnectionCloseOk:
			return ErrClosed
		}
		if err := c.dispatch(p); err != nil {
			return err
		}
	}
}

// dispatch hands a frame to its channel, or handles connection.blocked and unblocked. Other frames are ignored. It fails if the
// broker has left too many methods unread.
func (c *Conn) dispatch(p codec.Packet) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.methods > maxUnwrittenMethods {
		return ErrUnread
	}
	if ch := c.channels[p.Channel]; ch != nil {
		return ch.receive(p)
	}
	var blocked codec.ConnectionBlocked
	switch {
	case p.Is(&blocked):
		c.blocked = cmp.Or(blocked.Reason, "an alarm")
	case p.Method() == codec.IDConnectionUnblocked:
		c.blocked = ""
	default:
		return nil
	}
	for _, ch := range c.channels {
		notify(ch.notifications)
	}
	return nil
}
