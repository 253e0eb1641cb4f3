package amqp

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
)

// The node as a client of a broker: for shovels, federation, adoption and the HTTP API. A client library would decode each message's
// properties and encode them again, which changes some and fails on others. Here they stay bytes.

const (
	// maxOutboundFrame is the largest frame that is read. RabbitMQ sends a content header in one frame, whatever frame_max is.
	maxOutboundFrame = 16 << 20
	// maxOutboundBuffer is how much may wait to be written before a publish waits.
	maxOutboundBuffer = 256 << 10
)

// ErrClosed is the cause of a channel or connection that its owner has closed.
var ErrClosed = errors.New("the channel or connection is not open")

// Login is what a node tells a broker when it connects.
type Login struct {
	VHost, User, Password string
	// Mechanisms are PLAIN, AMQPLAIN or EXTERNAL. The first that the broker offers is used.
	Mechanisms []string
	Properties Table
	// Heartbeat, FrameMax and ChannelMax are upper bounds. With 0 there are no heartbeats, and the broker's limits apply.
	Heartbeat  time.Duration
	FrameMax   uint32
	ChannelMax uint16
	// Local: the broker is this node, which takes content headers of any size from a client with the property Resends.
	Local bool
	// CallTimeout, if not 0, is how long a channel waits for an answer before it is given up.
	CallTimeout time.Duration
	// Budget, if not nil, is shared by the connection's windows and those of other connections.
	Budget *Budget
}

// Outbound is a connection to a broker. Its methods may be called from any goroutine.
type Outbound struct {
	// Server are the broker's properties.
	Server Table

	nc        net.Conn
	fr        frameReader
	tuned     connectionTuneOk
	timeout   time.Duration
	budget    *Budget
	local     bool
	maxHeader int // the largest content header that the broker takes
	workers   sync.WaitGroup
	done      chan struct{}
	pending   chan struct{} // has room for one: out is not empty

	mu       sync.Mutex
	drained  *sync.Cond // out has shrunk, a window has room, an answer is awaited, or the connection or a channel has ended
	out      []byte
	channels map[uint16]*OutboundChannel
	awaited  int       // answers
	lastAck  time.Time // of any channel
	blocked  string
	err      error
}

// Connect logs in over nc, which it closes if it fails. The caller bounds the handshake with a deadline on nc. A refusal is an *Error.
func Connect(nc net.Conn, l Login) (*Outbound, error) {
	c := &Outbound{
		nc: nc, timeout: l.CallTimeout, budget: l.Budget, local: l.Local,
		fr:   frameReader{br: bufio.NewReaderSize(nc, readSize), max: maxOutboundFrame},
		done: make(chan struct{}), pending: make(chan struct{}, 1), channels: map[uint16]*OutboundChannel{},
	}
	c.drained = sync.NewCond(&c.mu)
	err := c.logIn(l)
	if err == nil {
		err = nc.SetDeadline(time.Time{})
	}
	if err != nil {
		_ = nc.Close() // the cause is known
		return nil, err
	}
	c.workers.Go(func() { c.fail(c.read()) })
	c.workers.Go(func() { c.fail(c.write()) })
	return c, nil
}

func (c *Outbound) logIn(l Login) error {
	if _, err := io.WriteString(c.nc, protocolHeader); err != nil {
		return fmt.Errorf("send the protocol header: %w", err)
	}
	var start connectionStart
	if err := exchangeMethods(c.nc, &c.fr, &start); err != nil {
		return err
	}
	c.Server = start.ServerProperties
	login, err := l.answer(strings.Fields(start.Mechanisms))
	if err != nil {
		return err
	}
	var offer connectionTune
	if err := exchangeMethods(c.nc, &c.fr, &offer, login); err != nil {
		return err
	}
	c.tuned = connectionTuneOk{
		ChannelMax: min(cmp.Or(l.ChannelMax, math.MaxUint16), cmp.Or(offer.ChannelMax, math.MaxUint16)),
		FrameMax:   min(cmp.Or(l.FrameMax, maxOutboundFrame), cmp.Or(offer.FrameMax, maxOutboundFrame)),
		Heartbeat:  min(uint16(min(l.Heartbeat/time.Second, math.MaxUint16)), cmp.Or(offer.Heartbeat, math.MaxUint16)),
	}
	if c.tuned.FrameMax < frameMinSize {
		return fmt.Errorf("frame_max is %d, and must be at least %d", c.tuned.FrameMax, frameMinSize)
	}
	if c.maxHeader = int(c.tuned.FrameMax - frameOverhead); l.Local && l.Properties[Resends] == true {
		c.maxHeader = maxOutboundFrame - frameOverhead
	}
	return exchangeMethods(c.nc, &c.fr, &connectionOpenOk{}, &c.tuned, &connectionOpen{VirtualHost: l.VHost})
}

func (l Login) answer(offered []string) (*connectionStartOk, error) {
	i := slices.IndexFunc(l.Mechanisms, func(m string) bool { return slices.Contains(offered, m) })
	if i < 0 {
		return nil, fmt.Errorf("the broker offers the login mechanisms %v, and none of %v", offered, l.Mechanisms)
	}
	m := &connectionStartOk{Mechanism: l.Mechanisms[i], Locale: "en_US", ClientProperties: Table{"capabilities": Table{
		"connection.blocked": true, "consumer_cancel_notify": true, "basic.nack": true, "publisher_confirms": true,
		"exchange_exchange_bindings": true, "authentication_failure_close": true,
	}}}
	maps.Copy(m.ClientProperties, l.Properties)
	switch m.Mechanism {
	case "PLAIN":
		m.Response = "\x00" + l.User + "\x00" + l.Password
	case "AMQPLAIN":
		m.Response = string(appendTable(nil, Table{"LOGIN": l.User, "PASSWORD": l.Password})[4:])
	}
	return m, nil
}

// exchangeMethods is a step of a client's handshake: it sends methods and reads the answer into want. A refusal is an *Error.
func exchangeMethods(w io.Writer, r *frameReader, want method, send ...method) error {
	for _, m := range send {
		if _, err := w.Write(appendMethodFrame(nil, 0, m)); err != nil {
			return fmt.Errorf("send %s: %w", m.name(), err)
		}
	}
	for {
		p, err := readPacket(r)
		var refusal connectionClose
		switch {
		case err != nil:
			return fmt.Errorf("wait for %s: %w", want.name(), err)
		case p.is(want):
			return nil
		case p.is(&refusal):
			return remoteError(refusal.ReplyCode, refusal.ReplyText)
		case p.typ != frameHeartbeat:
			return fmt.Errorf("wait for %s: unexpected frame", want.name())
		}
	}
}

func remoteError(code uint16, text string) *Error {
	return &Error{Code: code, Text: strings.TrimPrefix(text, CodeName(code)+" - ")}
}

// Refused reports whether err is a broker's exception with that code.
func Refused(err error, code uint16) bool {
	var e *Error
	return errors.As(err, &e) && e.Code == code
}

// Done is closed when the connection has ended.
func (c *Outbound) Done() <-chan struct{} { return c.done }

// Err is why the connection has ended; nil while it is open.
func (c *Outbound) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Blocked is the reason for which the broker blocks publishers; "" if it does not.
func (c *Outbound) Blocked() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.blocked
}

// Close ends the connection. The broker has read all that was sent when it returns, unless that took longer than limit.
func (c *Outbound) Close(limit time.Duration) {
	c.awaitAcks(&c.lastAck)
	defer c.expectAnswer()()
	c.mu.Lock()
	c.send(0, &connectionClose{ReplyCode: ReplySuccess, ReplyText: "Goodbye"})
	c.mu.Unlock()
	cut := time.AfterFunc(limit, func() { c.fail(ErrClosed) })
	defer cut.Stop()
	c.workers.Wait()
}

// fail ends the connection and its channels. The first cause stays.
func (c *Outbound) fail(cause error) {
	c.mu.Lock()
	if c.err == nil {
		c.err = cause
		close(c.done)
		for _, ch := range c.channels {
			ch.end(cause)
		}
		c.drained.Broadcast()
	}
	c.mu.Unlock()
	_ = c.nc.Close() // the cause is known
}

// send is called with mu held.
func (c *Outbound) send(channel uint16, m method) {
	c.out = appendMethodFrame(c.out, channel, m)
	notify(c.pending)
}

func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (c *Outbound) write() error {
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
			batch = append(batch[:0], heartbeatPayload...)
		case <-c.pending:
			c.mu.Lock()
			batch, c.out = c.out, batch[:0]
			c.drained.Broadcast()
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

func (c *Outbound) read() error {
	silence := 3 * time.Duration(c.tuned.Heartbeat) * time.Second
	var renewed time.Time
	for {
		if silence > 0 && time.Since(renewed) > silence/10 {
			renewed = time.Now()
			_ = c.nc.SetReadDeadline(renewed.Add(silence)) // it fails only on a closed connection, and so does the read
		}
		p, err := readPacket(&c.fr)
		if err != nil {
			return fmt.Errorf("the connection was lost: %v", err) // not wrapped: a framing error here is no refusal by the broker
		}
		var closing connectionClose
		switch {
		case p.is(&closing):
			_ = c.nc.SetWriteDeadline(time.Now().Add(time.Second))
			_, _ = c.nc.Write(appendMethodFrame(nil, 0, &connectionCloseOk{})) // the connection ends in any case
			return remoteError(closing.ReplyCode, closing.ReplyText)
		case p.method() == idConnectionCloseOk:
			return ErrClosed
		}
		if err := c.dispatch(p); err != nil {
			return err
		}
	}
}

func (c *Outbound) dispatch(p packet) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ch := c.channels[p.channel]; ch != nil {
		return ch.receive(p)
	}
	var blocked connectionBlocked
	switch {
	case p.is(&blocked):
		c.blocked = cmp.Or(blocked.Reason, "an alarm")
	case p.method() == idConnectionUnblocked:
		c.blocked = ""
	default:
		return nil
	}
	for _, ch := range c.channels {
		notify(ch.news)
	}
	return nil
}
