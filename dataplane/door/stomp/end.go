package stomp

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"time"

	"warren/dataplane/door"
)

// This file ends a STOMP connection: in good order after DISCONNECT, or with an ERROR frame. The writer is the goroutine that sends the
// queued frames. conn.unreported counts the deliveries that the writer has begun to send, and that have not been reported to the channel as
// written (door.Channel.Drained).

// disconnectWait is how long the receipt of a DISCONNECT waits for the confirms of the messages before it.
const disconnectWait = 30 * time.Second

// disconnect handles DISCONNECT. It sends the receipt last, when every message is confirmed or refused, and the exclusive queues are
// deleted.
func (c *conn) disconnect(f *frame) error {
	c.unreported.stop()
	var last *frame
	if r := receiptOf(f); r.wanted {
		err := c.await((*outbox).allAnswered, time.After(disconnectWait))
		if errors.Is(err, context.DeadlineExceeded) {
			err = door.Errorf(door.ResourceError, "some messages were not confirmed within %v; they may be lost", disconnectWait)
		}
		if err != nil {
			return err
		}
		last = receiptFrame(r.id)
	}
	c.readErr = errDisconnect
	c.closeChannel()
	c.stopWriter(last)
	return errDisconnect
}

// Fail implements door.Conn.
func (c *conn) Fail(e *door.Error) { c.failWith(e) }

// failWith ends the connection with an ERROR frame for an error of the broker, worded as in RabbitMQ.
func (c *conn) failWith(err error, more ...header) {
	e, internal := door.AsError(err)
	if internal {
		c.client.Log.Error("channel failed", "error", err)
	}
	c.end(e, errorFrame(strings.ToLower(door.CodeName(e.Code)), e.Error(), more...))
}

// refuseLogin ends a connection that has not logged in.
func (c *conn) refuseLogin(why *softError) {
	last := errorFrame(why.message, why.detail)
	if why.reason != "" {
		last.headers = append(last.headers, header{"reason", why.reason})
	}
	c.end(door.Errorf(door.AccessRefused, "%v", why), last)
}

// end fails the connection. last is its final frame, which is sent unless the TLS or WebSocket handshake is still under way.
func (c *conn) end(failure *door.Error, last *frame) {
	c.mu.Lock()
	if c.failure == nil {
		c.failure = failure
	}
	canSendFrames := c.canSendFrames
	c.mu.Unlock()
	if canSendFrames {
		c.stopWriter(last)
	} else {
		c.client.Abort()
	}
	c.client.Cancel()
}

// stopWriter makes the writer stop after the queued frames and last, which may be nil. The socket is cut if the client has not closed it
// within CloseTimeout. Only the first call has an effect.
func (c *conn) stopWriter(last *frame) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.linger == nil {
		c.linger = time.AfterFunc(c.client.Limits().CloseTimeout, c.client.Abort)
		c.out.close(last)
	}
}

// Closing implements door.Conn.
func (c *conn) Closing() bool { return c.failed() != nil }

func (c *conn) failed() *door.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure
}

// closeChannel closes the channel and the session, once. The caller holds channelLock.
func (c *conn) closeChannel() {
	if c.channelClosed {
		return
	}
	for _, tx := range c.transactions {
		tx.messages.Drop()
	}
	c.channelClosed, c.transactions = true, nil
	c.unreported.stop()
	if c.channel != nil {
		// On an intact socket, the writer finishes the messages that it has begun. Without this report, their queues would redeliver them.
		if c.failed() != nil || errors.Is(c.readErr, errDisconnect) {
			c.unreported.report(c)
		}
		c.channel.Flush()
		c.channel.Close()
	}
	if c.client.Session != nil {
		c.client.Close()
	}
	c.client.ReturnTicket() // tells an adoption or a seal that the connection can no longer affect any queue
	switch failure := c.failed(); {
	case c.channel == nil && failure != nil:
		c.logRefusal(failure)
	case c.channel == nil:
		c.logRefusal(c.readErr)
	case errors.Is(c.readErr, errDisconnect):
		c.client.LogEnd(failure, nil)
	case c.readErr == nil: // the writer has failed
		c.client.LogEnd(failure, door.ErrGone)
	default:
		c.client.LogEnd(failure, c.readErr)
	}
}

// logRefusal logs the end of a connection that never got a channel. A connection that was cut in favour of another (WasEvicted) gets no
// warning, because the door has logged that already.
func (c *conn) logRefusal(err error) {
	level := slog.LevelWarn
	if errors.Is(err, io.EOF) || c.client.WasEvicted() { // probably a health check that only connects, every few seconds
		level = slog.LevelDebug
	}
	c.client.Log.Log(c.ctx, level, "handshake failed", "protocol", c.protocol(), "error", err)
}
