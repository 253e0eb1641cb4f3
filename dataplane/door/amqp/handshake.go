package amqp

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/dataplane/message/field"
	"warren/metadata/base/bounds"
)

// errSilent marks a handshake failure that ends the connection without connection.close, because the client would not understand
// that method or does not expect it.
var errSilent = errors.New("closed without an answer")

// handshake runs from the protocol header to connection.open-ok (AMQP 0-9-1 section 2.2.4), under one deadline. It also returns
// nil if another protocol has taken the connection over; c.successor is then set.
func (c *conn) handshake() error {
	if err := c.client.Handshake(); err != nil {
		return fmt.Errorf("%w: %w", errSilent, err)
	}
	if err := c.nc.SetDeadline(time.Now().Add(c.limits.HandshakeTimeout)); err != nil {
		return fmt.Errorf("set the handshake deadline: %w", err)
	}
	if c.failed() != nil { // Fail has set a deadline to end the handshake, which the line above may have overwritten
		return c.failed()
	}
	var header [8]byte
	if _, err := io.ReadFull(c.fr.In, header[:]); err != nil {
		return fmt.Errorf("read the protocol header: %w: %w", errSilent, err)
	}
	if given := string(header[:]); given != codec.ProtocolHeader && given != olderHeader {
		if c.handOver(header[:]) {
			return nil
		}
		_, _ = io.WriteString(c.nc, codec.ProtocolHeader)           // the connection ends in any case
		if header[0] == 22 && header[1] == 3 && c.info.TLS == nil { // a TLS record: a handshake, version 3.x (RFC 8446, section 5.1)
			return fmt.Errorf("%w: the client speaks TLS, and this listener (%v) does not; connect to a port of listeners.ssl", errSilent, c.info.Local)
		}
		return fmt.Errorf("%w: not AMQP 0-9-1: the client began with %q", errSilent, header[:])
	}
	start := &codec.ConnectionStart{VersionMajor: 0, VersionMinor: 9, ServerProperties: c.serverProperties(),
		Mechanisms: strings.Join(c.mechanisms(), " "), Locales: "en_US"}
	if err := c.write(start); err != nil {
		return err
	}
	if err := c.authenticate(); err != nil {
		return err
	}
	if err := c.tune(); err != nil {
		return err
	}
	if err := c.openVHost(); err != nil {
		return err
	}
	if err := c.write(&codec.ConnectionOpenOk{}); err != nil {
		c.closeSession()
		return err
	}
	if err := c.nc.SetDeadline(time.Time{}); err != nil {
		c.closeSession()
		return fmt.Errorf("clear the handshake deadline: %w", err)
	}
	return c.finishHandshake()
}

// handOver offers a connection with a foreign protocol header to Config.TakeOver, together with all bytes read so far. It reports
// whether another protocol has taken the connection.
func (c *conn) handOver(header []byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if takeOver := c.srv.cfg.TakeOver; takeOver != nil && c.failure == nil {
		buffered, _ := c.fr.In.Peek(c.fr.In.Buffered()) // cannot fail: it reads nothing
		c.successor = takeOver(c.client, slices.Concat(header, buffered))
	}
	return c.successor != nil
}

// finishHandshake ends a successful handshake. It sets the heartbeat timeout and makes the writer, unless the connection is passed through,
// that is, relayed over c.upstream to the old cluster of an adoption. If Fail was called in the meantime, it closes the session and returns
// that failure.
func (c *conn) finishHandshake() error {
	c.mu.Lock()
	failure := c.failure
	c.passedThrough = c.upstream != nil // the old cluster then handles the heartbeats
	if failure == nil && !c.passedThrough {
		c.timeout = door.MissedHeartbeats * time.Duration(c.info.HeartbeatSeconds) * time.Second
		c.w = newWriter(c.client, c.info.FrameMax)
	}
	c.mu.Unlock()
	if failure != nil {
		c.closeSession()
		return failure
	}
	c.client.Established()
	return nil
}

// closeSession undoes openVHost. It closes the connection to the old cluster if the client is passed through, and otherwise the backend's
// session.
func (c *conn) closeSession() {
	if c.upstream != nil {
		_ = c.upstream.Close() // nothing is left to send
		return
	}
	c.client.Close()
}

// write sends a method on channel 0 straight to the socket. It is used during the handshake, before there is a writer.
func (c *conn) write(m codec.Method) error {
	if _, err := c.nc.Write(codec.AppendMethodFrame(nil, 0, m)); err != nil {
		return fmt.Errorf("send %s: %w", m.Name(), err)
	}
	return nil
}

// receive reads the next method of the handshake into want, and skips heartbeats. Any other method or frame is an error, whose
// text names the handshake's state. A connection.close is answered.
func (c *conn) receive(want codec.Method, state string) error {
	for {
		f, err := c.fr.Next()
		if err != nil {
			return err
		}
		b, err := c.fr.Payload(f)
		if err != nil {
			return err
		}
		if f.Type == codec.FrameHeartbeat {
			continue
		}
		if f.Channel != 0 || f.Type != codec.FrameMethod {
			return door.Errorf(door.UnexpectedFrame, "expected a method on channel 0 in connection state %s", state)
		}
		d := field.Decoder{Rest: b, Arguments: true}
		switch id := d.Long(); {
		case d.Err != nil:
			return door.Errorf(door.FrameError, "cannot decode a method: %v", d.Err)
		case id == codec.IDConnectionClose:
			_ = c.write(&codec.ConnectionCloseOk{}) // the connection ends in any case
			return fmt.Errorf("%w: closed by the client", errSilent)
		case id != want.ID():
			return door.Errorf(door.ChannelError, "unexpected method in connection state %s", state)
		}
		want.Decode(&d)
		if d.Err != nil || len(d.Rest) > 0 {
			return door.Errorf(door.FrameError, "cannot decode %s", want.Name())
		}
		return nil
	}
}

// serverProperties returns the description of the broker and its capabilities for connection.start.
func (c *conn) serverProperties() door.Table {
	caps := door.Table{}
	for _, name := range append([]string{"publisher_confirms", "exchange_exchange_bindings", "basic.nack",
		"consumer_cancel_notify", "connection.blocked", "authentication_failure_close", "per_consumer_qos"}, c.srv.cfg.Capabilities...) {
		caps[name] = true
	}
	cfg := &c.srv.cfg
	p := door.Table{"product": cfg.Product.Name, "version": cfg.Product.Version,
		"platform":    "Warren " + cfg.Version + ", Go " + strings.TrimPrefix(runtime.Version(), "go"),
		"information": "Warren speaks AMQP 0-9-1 as RabbitMQ does", "copyright": "The authors of Warren; Apache License 2.0",
		"capabilities": caps}
	if cfg.ClusterName != nil {
		p["cluster_name"] = cfg.ClusterName()
	}
	if cfg.Site != nil && cfg.Site() != p["cluster_name"] {
		p[door.SiteProperty] = cfg.Site()
	}
	return p
}

// authenticate reads connection.start-ok, notes the client's properties and capabilities, and logs the client in. The reason for a
// refusal goes only to the log. A client without the capability authentication_failure_close gets no answer at all.
func (c *conn) authenticate() error {
	var ok codec.ConnectionStartOk
	if err := c.receive(&ok, "starting"); err != nil {
		return err
	}
	caps, _ := ok.ClientProperties["capabilities"].(door.Table)
	has := func(name string) bool { v, _ := caps[name].(bool); return v }
	c.caps = capabilities{has("consumer_cancel_notify"), has("connection.blocked"), has("authentication_failure_close")}
	c.info.ClientProperties = ok.ClientProperties
	c.login = ok
	cred, err := c.credentials(&ok)
	if err == nil {
		err = c.client.LogIn(cred)
	}
	if err == nil {
		return nil
	}
	c.refused = true
	c.log.Warn("login refused", "user", bounds.ClipLoginName(cred.Username), "mechanism", ok.Mechanism, "error", err)
	if e, internal := door.AsError(err); internal || e.Code != door.AccessRefused {
		return e
	}
	if !c.caps.authenticationFailure {
		return fmt.Errorf("%w: login refused", errSilent)
	}
	return door.Errorf(door.AccessRefused, "Login was refused using authentication mechanism %s. For details see the broker logfile.", ok.Mechanism)
}

// parseAMQPlain reads an AMQPLAIN response: a field table without its length.
func parseAMQPlain(response string) (user, password string, err error) {
	t, err := field.DecodeTable(field.AppendLongstr(nil, response))
	if err != nil {
		return "", "", door.Errorf(door.SyntaxError, "response of mechanism AMQPLAIN invalid")
	}
	user, okUser := t["LOGIN"].(string)
	password, okPassword := t["PASSWORD"].(string)
	if !okUser || !okPassword {
		return "", "", door.Errorf(door.SyntaxError, "AMQPLAIN auth info lacks LOGIN or PASSWORD")
	}
	return user, password, nil
}

// tune offers the server's limits in connection.tune, and checks and adopts those that the client chooses in tune-ok.
func (c *conn) tune() error {
	cfg := &c.srv.cfg
	offer := codec.ConnectionTune{ChannelMax: cfg.ChannelMax, FrameMax: cfg.FrameMax, Heartbeat: uint16(max(0, cfg.Heartbeat/time.Second))}
	if err := c.write(&offer); err != nil {
		return err
	}
	var ok codec.ConnectionTuneOk
	if err := c.receive(&ok, "tuning"); err != nil {
		return err
	}
	if ok.FrameMax != 0 && ok.FrameMax < codec.FrameMinSize {
		return door.Errorf(door.NotAllowed, "negotiated frame_max = %d is lower than the minimum allowed value (%d)", ok.FrameMax, codec.FrameMinSize)
	}
	if err := checkNegotiated("frame_max", ok.FrameMax, cfg.FrameMax); err != nil {
		return err
	}
	if err := checkNegotiated("channel_max", uint32(ok.ChannelMax), uint32(cfg.ChannelMax)); err != nil {
		return err
	}
	c.info.FrameMax, c.info.ChannelMax, c.info.HeartbeatSeconds = ok.FrameMax, ok.ChannelMax, ok.Heartbeat
	c.fr.Max = ok.FrameMax
	if c.client.LocalUser != nil && c.info.HasResendsProperty() { // a shovel or link may carry content headers that exceed frame_max
		c.fr.Max = max(c.fr.Max, codec.LargestFrame)
	}
	return nil
}

// checkNegotiated refuses a limit that the client has chosen above the server's offer. 0 means "no limit", and so is refused too.
func checkNegotiated(field string, client, server uint32) error {
	switch {
	case client == 0:
		return door.Errorf(door.NotAllowed, "negotiated %s = 0 (no limit) is higher than the maximum allowed value (%d)", field, server)
	case client > server:
		return door.Errorf(door.NotAllowed, "negotiated %s = %d is higher than the maximum allowed value (%d)", field, client, server)
	}
	return nil
}

// openVHost reads connection.open and opens the virtual host, here or at the old cluster of an adoption.
func (c *conn) openVHost() error {
	var open codec.ConnectionOpen
	if err := c.receive(&open, "opening"); err != nil {
		return err
	}
	refusal := c.client.Open(open.VirtualHost, c.openOldCluster)
	c.login = codec.ConnectionStartOk{} // forget the password
	if refusal != nil {
		return withMethod(refusal, codec.IDConnectionOpen)
	}
	return nil
}

// refuse logs a failed handshake and ends the connection. The client gets connection.close if the error is an AMQP exception.
// After a refused login the connection is kept for RefusalDelay.
func (c *conn) refuse(err error) {
	if c.client.WasEvicted() { // cut in favour of another connection, which is already logged
		return
	}
	if failure := c.failed(); failure != nil {
		err = failure
	}
	level := slog.LevelWarn
	if errors.Is(err, errSilent) && errors.Is(err, io.EOF) { // no input at all: probably a health check that only connects, every few seconds
		level = slog.LevelDebug
	}
	c.log.Log(c.ctx, level, "handshake failed", "error", err)
	if c.refused {
		defer c.delayClose(time.Now().Add(c.limits.RefusalDelay))
	}
	var e *door.Error
	if !errors.As(err, &e) {
		if c.refused { // as in RabbitMQ, a client that cannot handle a refusal gets only a reset
			c.nc.ResetOnClose()
		}
		return
	}
	c.timeout = 0
	_ = c.nc.SetDeadline(time.Now().Add(c.limits.CloseTimeout)) // if this fails, so does the write
	if c.write(closeMethod(e)) == nil {
		c.discardUntilCloseOk()
	}
}

// delayClose keeps a connection whose login was refused open until the given time, or until the client leaves. That slows down the
// guessing of passwords.
func (c *conn) delayClose(until time.Time) {
	c.timeout = 0
	if err := c.nc.SetReadDeadline(until); err != nil || c.failed() != nil {
		return
	}
	_, _ = io.Copy(io.Discard, c.fr.In) // how it ends does not matter
}

// discardUntilCloseOk discards frames until connection.close-ok or the end of the stream. Closing a socket with unread input would reset the
// connection, which could destroy the connection.close that was just sent. The caller has set a deadline or a timer.
func (c *conn) discardUntilCloseOk() {
	for {
		f, err := c.fr.Next()
		var b []byte
		if err == nil {
			b, err = c.fr.Payload(f)
		}
		if err != nil {
			if _, ok := errors.AsType[*door.Error](err); ok { // the framing is broken, so discard raw octets
				_, _ = io.Copy(io.Discard, c.fr.In) // how it ends does not matter
			}
			return
		}
		d := field.Decoder{Rest: b}
		if f.Type == codec.FrameMethod && f.Channel == 0 && d.Long() == codec.IDConnectionCloseOk {
			return
		}
	}
}

// olderHeader is the protocol header of AMQP 0-9, which some clients send although they speak 0-9-1.
const olderHeader = "AMQP\x01\x01\x00\x09"
