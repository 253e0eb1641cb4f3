package bridge

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/dataplane/stream"
)

// StreamTimeout is how long to wait for a stream's message that is known to exist.
const StreamTimeout = 5 * time.Second

// ErrSilentStream means that a stream's end is unknown. The stream is slow, or has lost its last message.
var ErrSilentStream = errors.New("the stream has messages, and does not deliver its last one")

// Offset returns a delivery's offset in its stream. ok is false if the delivery has no offset header.
func Offset(d *amqpclient.Delivery) (offset int64, ok bool) {
	return field.Integer(property.Header(d.Properties, stream.OffsetHeader))
}

// IsStream finds out whether a queue is a stream. AMQP has no method for that, but other queues refuse a consumer that
// names an offset.
func (c *Connection) IsStream(name string) (bool, error) {
	if !c.hasStreams() { // such a broker would ignore the offset, and deliver a message
		return false, nil
	}
	err := c.Do(func(ch *amqpclient.Channel) error {
		ch.DiscardDeliveries()
		_, err := ch.Consume(name, "", 1, door.Table{stream.OffsetHeader: "next"})
		return err
	})
	if amqpclient.HasReplyCode(err, door.PreconditionFailed) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("consume queue '%s': %w", name, err)
	}
	return true, nil
}

// hasStreams reports whether the broker is a Warren, or a RabbitMQ from 3.9 on.
func (c *Connection) hasStreams() bool {
	var major, minor int
	_, err := fmt.Sscanf(fmt.Sprint(c.ServerProperties["version"]), "%d.%d", &major, &minor)
	recent := err == nil && (major > 3 || major == 3 && minor >= 9)
	return amqpclient.SupportsResends(c.ServerProperties) || c.ServerProperties["product"] == "RabbitMQ" && recent
}

// StreamEnd returns the offset after a stream's last message. RabbitMQ's count of messages may be out of date, so even for a stream that it
// reports as empty, StreamEnd waits for the duration doubt for a message.
func (c *Connection) StreamEnd(ctx context.Context, name string, doubt time.Duration) (end int64, err error) {
	q, err := c.Inspect(name)
	if err != nil || q.Messages == 0 && amqpclient.SupportsResends(c.ServerProperties) { // the broker is a Warren, whose count can be trusted
		return 0, err
	}
	if q.Messages > 0 {
		doubt = StreamTimeout
	}
	var got []amqpclient.Delivery
	err = c.Do(func(ch *amqpclient.Channel) (err error) {
		got, err = messagesFrom(ctx, ch, name, "last", doubt)
		return err
	})
	switch {
	case err != nil:
		return 0, err
	case len(got) > 0:
		last, _ := Offset(&got[len(got)-1])
		return last + 1, nil
	case q.Messages > 0:
		return 0, ErrSilentStream
	}
	return 0, nil
}

// StreamStart returns the offset at which a consumer with the x-stream-offset start would begin now, or end if there is nothing to read
// yet.
func (c *Connection) StreamStart(ctx context.Context, name string, start any, end int64) (int64, error) {
	var got []amqpclient.Delivery
	err := c.Do(func(ch *amqpclient.Channel) (err error) {
		got, err = messagesFrom(ctx, ch, name, start, StreamTimeout)
		return err
	})
	if err != nil || len(got) == 0 {
		return end, err
	}
	first, _ := Offset(&got[0])
	return min(first, end), nil
}

// StreamMessage returns the message at an offset before a stream's end; nil if the stream has lost or removed it.
func (c *Connection) StreamMessage(ctx context.Context, name string, offset int64) (*amqpclient.Delivery, error) {
	var got []amqpclient.Delivery
	err := c.Do(func(ch *amqpclient.Channel) (err error) {
		got, err = messagesFrom(ctx, ch, name, offset, StreamTimeout)
		return err
	})
	for i := range got {
		if at, ok := Offset(&got[i]); ok && at == offset {
			return &got[i], err
		}
	}
	return nil, err
}

// messagesFrom returns the first deliveries of a consumer that starts at an x-stream-offset.
func messagesFrom(
	ctx context.Context, ch *amqpclient.Channel, name string, start any, wait time.Duration,
) ([]amqpclient.Delivery, error) {
	// The consumer waits for its turn in the node's memory budget, and holds that turn until the function returns.
	defer ch.Connection().Budget().AwaitFetchTurn(ctx)()
	tag, err := ch.Consume(name, "", 1, door.Table{stream.OffsetHeader: start})
	if err != nil {
		return nil, err
	}
	var got []amqpclient.Delivery
	// Wait until something is delivered, the channel fails or the time is up, which sets late to nil.
	for late := time.After(wait); late != nil && len(got) == 0 && ch.Err() == nil; got, _ = ch.Deliveries() {
		select {
		case <-ch.Notifications():
		case <-late:
			late = nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	// RabbitMQ sends a whole chunk regardless of the prefetch, and does so before it answers the cancel.
	if err := ch.Cancel(tag); err != nil {
		return nil, err
	}
	rest, _ := ch.Deliveries()
	return append(got, rest...), nil
}
