package mqtt

import (
	"cmp"
	"errors"
	"io"
	"log/slog"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
)

const (
	// A connection that another one takes over is still read as long as packets arrive within takeoverReadGap of each other, but at most for
	// takeoverReadLimit. A client that reconnects at once may have sent messages and a DISCONNECT that the node has not read yet.
	takeoverReadGap   = 20 * time.Millisecond
	takeoverReadLimit = 500 * time.Millisecond
	// linger is how long an ended connection waits for its client to read the last packets.
	linger = time.Second
)

// errDisconnect ends the reader when the client has sent DISCONNECT.
var errDisconnect = errors.New("closed by the client")

var errTakenOver = packet.Errorf(packet.TakenOver, "another connection has this client identifier now")

// disconnect handles a DISCONNECT, which may change the session's expiry. Only a normal disconnection withdraws the will.
func (c *conn) disconnect(p *packet.Packet) error {
	if asked, changes := p.Properties.Find(packet.SessionExpiry); changes {
		if err := c.changeExpiry(min(asked.Number, c.cfg.MaxSessionExpiry)); err != nil {
			return err
		}
	}
	if p.Reason == packet.Success {
		c.dropWill()
	}
	return errDisconnect
}

// resetTimer schedules f, in place of the connection's current timer. The caller holds mu.
func (c *conn) resetTimer(wait time.Duration, f func()) {
	if c.timer != nil {
		c.timer.Stop()
	}
	c.timer = time.AfterFunc(wait, f)
}

// takeOver closes the connection because a newer one has the same client identifier; see door.DeviceSink.TakenOver.
func (c *conn) takeOver() {
	c.mu.Lock()
	// open means that the CONNECT was accepted, and begun that the connection is ending already.
	open, begun := c.open, c.takenOver || c.failure != nil
	c.takenOver = true
	if open && !begun {
		c.resetTimer(takeoverReadLimit, func() { c.end(errTakenOver) })
		_ = c.client.Socket.SetReadDeadline(time.Now().Add(takeoverReadGap)) // on a closed socket the read fails too
	}
	c.mu.Unlock()
	if !open {
		c.end(errTakenOver)
	}
}

// Fail implements door.Conn.
func (c *conn) Fail(e *door.Error) { c.end(c.toMQTTError(e)) }

// Closing implements door.Conn.
func (c *conn) Closing() bool { return c.failed() != nil }

func (c *conn) failed() *packet.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure
}

// toMQTTError translates an error of the broker into an MQTT reason code.
func (c *conn) toMQTTError(err error) *packet.Error {
	if own := (*packet.Error)(nil); errors.As(err, &own) {
		return own
	}
	e, internal := door.AsError(err)
	reason := packet.BrokerError
	switch {
	case internal:
		return packet.Errorf(packet.Unspecified, "%v", err)
	case e.Kind == door.Overloaded && !c.isOpen(): // before version 5, QuotaExceeded would be sent as "not authorized"
		reason = packet.Unavailable
	case e.Kind == door.LimitReached || e.Kind == door.Overloaded:
		reason = packet.QuotaExceeded
	case e.Kind == door.NoSuchVHost:
		reason = packet.BadCredentials
	case e.Code == door.AccessRefused || e.Code == door.NotAllowed:
		reason = packet.NotAuthorized
	case e.Code == door.ConnectionForced && c.client.IsShuttingDown():
		reason = packet.ShuttingDown
	case e.Code == door.ConnectionForced:
		reason = packet.AdministrativeAction
	}
	return packet.Errorf(reason, "%v", e)
}

func (c *conn) isOpen() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.open
}

// end tells the client why the connection ends, and wakes the reader. Only the first call has an effect.
func (c *conn) end(failure *packet.Error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure != nil {
		return
	}
	c.failure = failure
	c.resetTimer(linger, c.client.Abort)
	c.client.Cancel()
	c.out.close(failure)
}

// errHungUp is the pseudo-failure of a connection that the client itself has ended.
var errHungUp = packet.Errorf(packet.Success, "the client has ended the connection")

// failureOf translates the error that has ended the reader into the connection's failure.
func (c *conn) failureOf(err error) *packet.Error {
	var (
		timeout interface{ Timeout() bool }
		own     *packet.Error
		broker  *door.Error
	)
	c.mu.Lock()
	open, takenOver := c.open, c.takenOver
	c.mu.Unlock()
	switch {
	case errors.As(err, &own) || errors.As(err, &broker):
		return c.toMQTTError(err)
	case errors.Is(err, errDisconnect):
		return errHungUp
	case takenOver:
		return errTakenOver
	case !open && c.client.Session != nil: // the login has succeeded, but the CONNECT was not accepted
		return packet.Errorf(packet.Unavailable, "the session cannot be opened at present: %v", err)
	case errors.As(err, &timeout) && timeout.Timeout() && c.idleTimeout > 0:
		return packet.Errorf(packet.KeepAliveTimeout, "the client has sent nothing for %v", c.idleTimeout)
	}
	return errHungUp
}

// finish ends the connection after the reader's error.
func (c *conn) finish(err error) {
	c.end(c.failureOf(err))
	if c.client.Session != nil {
		c.endSession()
	}
	c.client.ReturnTicket()
	c.logEnd(err)
	c.out.writing.Wait()
	c.out.discard()
	// Closing a socket with unread input would reset the connection, which could destroy the last packets sent.
	if c.failed() != errHungUp && c.client.Socket.SetReadDeadline(time.Time{}) == nil {
		_, _ = io.Copy(io.Discard, c.client.Socket) // how it ends does not matter
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer.Stop()
}

// logEnd logs why the connection has ended. err is the reader's error.
func (c *conn) logEnd(err error) {
	failure := c.failed()
	forced := failure.Reason == packet.TakenOver || failure.Reason == packet.ShuttingDown || failure.Reason == packet.AdministrativeAction
	switch {
	case !c.open && failure == errHungUp:
		c.logRefusal(err)
	case !c.open:
		c.logRefusal(failure)
	case errors.Is(err, errDisconnect):
		c.client.LogEnd(nil, nil)
	case failure == errHungUp:
		c.client.LogEnd(nil, cmp.Or(err, door.ErrGone))
	case forced:
		c.client.LogEvent("connection closed by the server", "client_id", c.id, "reason", failure.Text)
	default:
		c.client.Log.Warn("connection closed by the server", "client_id", c.id, "error", failure)
	}
}

func (c *conn) logRefusal(err error) {
	level := slog.LevelWarn
	if errors.Is(err, io.EOF) || c.client.WasEvicted() { // probably a health check that only connects, every few seconds
		level = slog.LevelDebug
	}
	c.client.Log.Log(c.ctx, level, "handshake failed", "protocol", c.protocol(), "client_id", c.id[:min(len(c.id), maxKey)], "error", err)
}

// abandon ends a connection that cannot be written to.
func (c *conn) abandon() {
	c.end(errHungUp)
	c.client.Abort()
}
