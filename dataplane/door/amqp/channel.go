package amqp

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"warren/dataplane/base/logs/logcategory"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
)

// channel is one open channel. Its goroutine, run, carries out the methods in order; the reader feeds its inbox.
type channel struct {
	conn    *conn
	info    door.ChannelInfo
	in      inbox  // commands from the reader
	out     outbox // replies, deliveries and confirms for the writer
	backend *door.Channel
	done    chan struct{} // closed when run has returned

	// ended is set before channel.close is sent, or before this channel closes the connection. The reader then discards further frames for
	// the channel.
	ended    atomic.Bool
	failOnce sync.Once
	failErr  error // the first error given to Fail; written before failed is closed
	failed   chan struct{}

	// Only the goroutine of run uses these fields.
	confirming bool                     // the client has sent confirm.select
	tx         *tx                      // nil unless the client has sent tx.select
	prefetch   uint16                   // for each consumer that starts from now on; 0: no limit
	lastQueue  string                   // the queue declared last, which an empty queue name stands for
	tokens     []door.Token             // a buffer that settleNow reuses
	entries    []door.UnsettledDelivery // a buffer that settle reuses

	stats channelStats
}

func newChannel(c *conn, info door.ChannelInfo) *channel {
	ch := &channel{conn: c, info: info, in: newInbox(), done: make(chan struct{}), failed: make(chan struct{})}
	ch.out = outbox{w: c.w, channel: info.Number, consumers: make(map[string]*consumer),
		room: make(chan struct{}, 1), window: c.limits.WindowMessages}
	return ch
}

// run is the channel's goroutine. It opens the backend's channel, carries out the client's commands, closes the backend's channel,
// and then sends close-ok or the exception that has ended the channel. ctx ends when the connection is gone.
func (ch *channel) run(ctx context.Context) {
	defer func() {
		close(ch.done)
		ch.in.signal(ch.conn.ended)
	}()
	defer ch.out.stopAccepting()
	defer ch.in.close()
	backend, err := ch.conn.client.OpenChannel(ctx, ch.info, ch)
	if err != nil {
		ch.reportError(err)
		return
	}
	ch.backend = backend
	ch.out.drained = backend.Drained
	ch.out.reply(&codec.ChannelOpenOk{}, false)

	closed, err := false, ch.defaultQos(ctx)
	if err == nil {
		closed, err = ch.loop(ctx)
	}
	if ch.tx != nil {
		ch.tx.publishes.Drop()
	}
	backend.Flush()
	ch.ended.Store(true)
	backend.Close()
	switch {
	case err != nil:
		ch.reportError(err)
	case closed:
		ch.out.reply(&codec.ChannelCloseOk{}, true) // the outbox accepts nothing after this reply
	}
}

// loop carries out the commands of the inbox in order. It returns closed if the client has sent channel.close, an error if a
// command or the backend has failed, and neither if the connection has ended. Commands that arrived before the end of the
// connection are still handled.
func (ch *channel) loop(ctx context.Context) (closed bool, err error) {
	var cmds []command
	for {
		gone := ctx.Err() != nil
		var done bool
		cmds, done = ch.in.take(cmds)
		drained := gone && len(cmds) == 0
		if done || drained {
			return false, nil
		}
		if len(cmds) == 0 {
			select {
			case <-ch.in.wake:
			case <-ctx.Done():
			case <-ch.failed:
				return false, ch.failErr
			}
			continue
		}
		for i := range cmds {
			c := &cmds[i]
			if c.id == codec.IDChannelClose {
				return true, nil
			}
			if err := ch.handleCommand(ctx, c); err != nil {
				return false, err
			}
		}
		clear(cmds)
		ch.backend.Flush()
	}
}

// reportError tells the client of the error that has ended the channel. A soft error is sent as channel.close. A hard error (see
// door.Error.IsConnectionError) closes the whole connection.
func (ch *channel) reportError(err error) {
	ch.ended.Store(true)
	if errors.Is(err, door.ErrGone) || ch.conn.ctx.Err() != nil {
		return // the client is gone
	}
	e, internal := door.AsError(err)
	if internal {
		ch.log(slog.LevelError, "channel failed", "error", err)
	}
	if e.IsConnectionError() {
		ch.conn.Fail(e)
		return
	}
	ch.conn.client.NoteChannelError(ch.info.Number, e)
	ch.out.sendClose(&codec.ChannelClose{ReplyCode: e.Code, ReplyText: e.Error(), ClassId: uint16(e.Cause >> 16), MethodId: uint16(e.Cause)})
}

func (ch *channel) log(level slog.Level, text string, args ...any) {
	about := []any{logcategory.Channel.Attr(), "channel", ch.info.Number}
	ch.conn.log.Log(ch.conn.ctx, level, text, append(about, args...)...)
}

// handleCommand carries out one command. Once the connection is gone, it handles only publishes and settlements, which need no answer and must
// still take effect.
func (ch *channel) handleCommand(ctx context.Context, c *command) error {
	select {
	case <-ch.failed:
		return ch.failErr
	default:
	}
	var err error
	switch c.id {
	case codec.IDBasicPublish:
		err = ch.publish(ctx, c)
	case codec.IDBasicAck:
		err = ch.settle(door.Acked, c.tag, c.multiple)
	case codec.IDBasicNack, codec.IDBasicReject:
		o := door.Rejected
		if c.requeue && c.id == codec.IDBasicReject {
			o = door.Failed
		} else if c.requeue {
			o = door.Requeued
		}
		err = ch.settle(o, c.tag, c.multiple)
	default:
		if ctx.Err() != nil {
			return nil
		}
		if c.id != codec.IDBasicGet { // a worker's last acknowledgement leaves for the queue together with its next get
			ch.backend.Flush()
		}
		if err = ch.waitRoom(ctx); err == nil {
			err = ch.callMethod(ctx, c.m)
		}
	}
	return withMethod(err, c.id)
}

// withMethod returns a copy of an AMQP error that names the method which caused it. Any other error is returned unchanged.
func withMethod(err error, id uint32) error {
	if err == nil {
		return nil
	}
	var e *door.Error
	if !errors.As(err, &e) {
		return err
	}
	out := *e
	out.Cause = id
	return &out
}

// waitRoom blocks the channel's goroutine while the outbox holds more than maxReplyBytes of replies that the writer has not taken.
func (ch *channel) waitRoom(ctx context.Context) error {
	return ch.wait(ctx, func(o *outbox) bool { return o.replyBytes <= maxReplyBytes })
}

// wait blocks until ok returns true, the connection ends (door.ErrGone) or the channel fails. ok is called under the outbox's lock,
// whenever the outbox signals room.
//
// No consumer's window limits basic.get and basic.return, so a client that does not read could fill the spool on disk with their messages.
// After each maxReplyBytes of such messages, wait therefore also blocks until the client has read its spooled output.
func (ch *channel) wait(ctx context.Context, ok func(*outbox) bool) error {
	for {
		ch.out.mu.Lock()
		fine, replyIsLarge := ok(&ch.out), ch.out.getReturnBytes > maxReplyBytes
		if fine && replyIsLarge {
			ch.out.getReturnBytes = 0
		}
		ch.out.mu.Unlock()
		if fine && replyIsLarge && ch.conn.nc.Spooled() {
			ch.backend.Flush()
			ch.conn.client.AwaitSent(ctx)
		}
		if fine {
			return nil
		}
		ch.backend.Flush()
		select {
		case <-ch.out.room:
		case <-ctx.Done():
			return door.ErrGone
		case <-ch.failed:
			return ch.failErr
		}
	}
}
