package amqp

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"warren/dataplane/amqp/codec"
	"warren/dataplane/door"
	"warren/dataplane/logcategory"
)

// channel is one open channel. Its goroutine, run, carries out the methods in order; the reader feeds its inbox.
type channel struct {
	conn    *conn
	info    door.ChannelInfo
	in      inbox
	out     outbox
	backend *door.Channel
	done    chan struct{} // closed when run has returned

	// ended is set before channel.close goes out, or the connection's end is begun by this channel: the reader then
	// discards what still comes on the channel.
	ended    atomic.Bool
	failOnce sync.Once
	failErr  error // written before failed is closed
	failed   chan struct{}

	// Of run alone.
	confirming bool
	tx         *tx
	prefetch   uint16
	lastQueue  string
	tokens     []door.Token
	entries    []door.Unsettled

	shown shown
}

func newChannel(c *conn, info door.ChannelInfo) *channel {
	ch := &channel{conn: c, info: info, in: newInbox(), done: make(chan struct{}), failed: make(chan struct{})}
	ch.out = outbox{w: c.w, channel: info.Number, consumers: make(map[string]*consumer),
		room: make(chan struct{}, 1), window: c.limits.WindowMessages}
	return ch
}

// run is the channel's goroutine. ctx ends when the connection is gone.
func (ch *channel) run(ctx context.Context) {
	defer func() {
		close(ch.done)
		ch.in.signal(ch.conn.ended)
	}()
	defer ch.out.shut()
	defer ch.in.close()
	backend, err := ch.conn.client.OpenChannel(ctx, ch.info, ch)
	if err != nil {
		ch.exception(err)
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
		ch.exception(err)
	case closed:
		ch.out.reply(&codec.ChannelCloseOk{}, true)
	}
}

// loop handles commands until the client closed the channel, the connection ended (both without error), or a failure.
func (ch *channel) loop(ctx context.Context) (closed bool, err error) {
	var cmds []command
	for {
		gone := ctx.Err() != nil
		var done bool
		cmds, done = ch.in.take(cmds)
		if done || gone && len(cmds) == 0 {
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
			if err := ch.handle(ctx, c); err != nil {
				return false, err
			}
		}
		clear(cmds)
		ch.backend.Flush()
	}
}

// exception answers an error: channel.close, or the end of the connection if it is hard.
func (ch *channel) exception(err error) {
	ch.ended.Store(true)
	if errors.Is(err, door.ErrGone) || ch.conn.ctx.Err() != nil {
		return // nobody is left to be told
	}
	e, internal := door.AsError(err)
	if internal {
		ch.log(slog.LevelError, "channel failed", "error", err)
	}
	if e.Hard() {
		ch.conn.Fail(e)
		return
	}
	ch.log(slog.LevelDebug, "channel closed by the server", "reason", e.Error())
	ch.out.sendClose(&codec.ChannelClose{ReplyCode: e.Code, ReplyText: e.Error(), ClassId: uint16(e.Cause >> 16), MethodId: uint16(e.Cause)})
}

func (ch *channel) log(level slog.Level, text string, args ...any) {
	about := []any{logcategory.Channel.Attr(), "channel", ch.info.Number}
	ch.conn.log.Log(ch.conn.ctx, level, text, append(about, args...)...)
}

// handle carries out one command. Once the connection is gone, only what needs no answer is still done: what the client
// had published and settled before it left counts.
func (ch *channel) handle(ctx context.Context, c *command) error {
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
		ch.backend.Flush()
		if err = ch.waitRoom(ctx); err == nil {
			err = ch.call(ctx, c.m)
		}
	}
	return withMethod(err, c.id)
}

// withMethod notes in an AMQP error which method caused it.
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

// waitRoom holds the channel while its client leaves too much unread.
func (ch *channel) waitRoom(ctx context.Context) error {
	return ch.wait(ctx, func(o *outbox) bool { return o.weight <= maxWeight })
}

// wait waits until ok, which is asked under the outbox's lock whenever something changed. No window bounds gets and
// returns, so it also waits until the client has read those that were spooled.
func (ch *channel) wait(ctx context.Context, ok func(*outbox) bool) error {
	for {
		ch.out.mu.Lock()
		fine, fetched := ok(&ch.out), ch.out.fetched > maxWeight
		if fine && fetched {
			ch.out.fetched = 0
		}
		ch.out.mu.Unlock()
		if fine && fetched && ch.conn.nc.Spooled() {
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
