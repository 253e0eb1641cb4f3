package amqpclient

import (
	"context"
	"errors"
	"fmt"
	"math"

	"warren/dataplane/base/memory/bigcopy"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
)

// checkedCall sends a method and waits for an answer of type T, whose content it ignores. It first refuses names and arguments
// that are too long for the protocol.
func checkedCall[T codec.Method](ch *Channel, m codec.Method, args door.Table, names ...string) error {
	err := field.CheckShort(args, names...)
	if err == nil {
		_, err = call[T](ch, m)
	}
	return err
}

// QueueDeclare declares a queue, or finds it.
func (ch *Channel) QueueDeclare(d door.QueueDeclare) (door.QueueInfo, error) {
	if err := field.CheckShort(d.Arguments, d.Name); err != nil {
		return door.QueueInfo{}, err
	}
	ok, err := call[*codec.QueueDeclareOk](ch, &codec.QueueDeclare{
		Queue: d.Name, Passive: d.Passive, Durable: d.Durable, Exclusive: d.Exclusive, AutoDelete: d.AutoDelete, Arguments: d.Arguments,
	})
	if err != nil {
		return door.QueueInfo{}, err
	}
	return door.QueueInfo{Name: ok.Queue, Messages: ok.MessageCount, Consumers: ok.ConsumerCount}, nil
}

// QueueDelete deletes a queue with its messages.
func (ch *Channel) QueueDelete(d door.QueueDelete) error {
	return checkedCall[*codec.QueueDeleteOk](ch, &codec.QueueDelete{Queue: d.Name, IfUnused: d.IfUnused, IfEmpty: d.IfEmpty}, nil, d.Name)
}

// QueuePurge drops a queue's ready messages, and returns their number.
func (ch *Channel) QueuePurge(name string) (uint32, error) {
	if err := field.CheckShort(nil, name); err != nil {
		return 0, err
	}
	ok, err := call[*codec.QueuePurgeOk](ch, &codec.QueuePurge{Queue: name})
	if err != nil {
		return 0, err
	}
	return ok.MessageCount, nil
}

// QueueBind binds a queue. With noWait it does not wait for the answer, and a refusal closes the channel later.
func (ch *Channel) QueueBind(b door.Binding, noWait bool) error {
	m := &codec.QueueBind{Queue: b.Destination, Exchange: b.Source, RoutingKey: b.RoutingKey, NoWait: noWait, Arguments: b.Arguments}
	if err := field.CheckShort(b.Arguments, b.Destination, b.Source, b.RoutingKey); err != nil {
		return err
	}
	if noWait {
		return ch.sendNoWait(m)
	}
	_, err := call[*codec.QueueBindOk](ch, m)
	return err
}

// QueueUnbind removes a queue's binding.
func (ch *Channel) QueueUnbind(b door.Binding) error {
	m := &codec.QueueUnbind{Queue: b.Destination, Exchange: b.Source, RoutingKey: b.RoutingKey, Arguments: b.Arguments}
	return checkedCall[*codec.QueueUnbindOk](ch, m, b.Arguments, b.Destination, b.Source, b.RoutingKey)
}

// ExchangeDeclare declares an exchange, or finds it.
func (ch *Channel) ExchangeDeclare(d door.ExchangeDeclare) error {
	return checkedCall[*codec.ExchangeDeclareOk](ch, &codec.ExchangeDeclare{
		Exchange: d.Name, Type: d.Type, Passive: d.Passive, Durable: d.Durable, AutoDelete: d.AutoDelete, Internal: d.Internal,
		Arguments: d.Arguments,
	}, d.Arguments, d.Name, d.Type)
}

// ExchangeDelete deletes an exchange.
func (ch *Channel) ExchangeDelete(d door.ExchangeDelete) error {
	return checkedCall[*codec.ExchangeDeleteOk](ch, &codec.ExchangeDelete{Exchange: d.Name, IfUnused: d.IfUnused}, nil, d.Name)
}

// ExchangeUnbind removes an exchange's binding to another.
func (ch *Channel) ExchangeUnbind(b door.Binding) error {
	m := &codec.ExchangeUnbind{Destination: b.Destination, Source: b.Source, RoutingKey: b.RoutingKey, Arguments: b.Arguments}
	return checkedCall[*codec.ExchangeUnbindOk](ch, m, b.Arguments, b.Destination, b.Source, b.RoutingKey)
}

// ExchangeBind binds an exchange to another.
func (ch *Channel) ExchangeBind(b door.Binding) error {
	m := &codec.ExchangeBind{Destination: b.Destination, Source: b.Source, RoutingKey: b.RoutingKey, Arguments: b.Arguments}
	return checkedCall[*codec.ExchangeBindOk](ch, m, b.Arguments, b.Destination, b.Source, b.RoutingKey)
}

// Consume starts a consumer that acknowledges and has at most prefetch messages at a time. With the tag "" the broker chooses one.
func (ch *Channel) Consume(queue, tag string, prefetch int, args door.Table) (string, error) {
	err := checkedCall[*codec.BasicQosOk](ch, &codec.BasicQos{PrefetchCount: uint16(min(prefetch, math.MaxUint16))}, args, queue, tag)
	if err != nil {
		return "", err
	}
	ok, err := call[*codec.BasicConsumeOk](ch, &codec.BasicConsume{Queue: queue, ConsumerTag: tag, Arguments: args})
	if err != nil {
		return "", err
	}
	if ok.ConsumerTag == "" { // callers use an empty tag for a consumer that has ended
		return "", errors.New("the broker has given the consumer no tag")
	}
	return ok.ConsumerTag, nil
}

// Cancel ends a consumer. Its unacknowledged deliveries stay with the channel.
func (ch *Channel) Cancel(tag string) error {
	return checkedCall[*codec.BasicCancelOk](ch, &codec.BasicCancel{ConsumerTag: tag}, nil)
}

// Get takes one message, which is to be acknowledged; ok is false if the queue is empty.
func (ch *Channel) Get(queue string) (d Delivery, ok bool, err error) {
	return ch.GetWithin(queue, nil)
}

// GetWithin is like Get, but calls room with the length of the body before reading the body. room may block. If it fails, the body is
// discarded, and the caller must close the channel to requeue the message.
func (ch *Channel) GetWithin(queue string, room func(body int64) error) (d Delivery, ok bool, err error) {
	if err := field.CheckShort(nil, queue); err != nil {
		return d, false, err
	}
	a, err := ch.roundTripWithin(&codec.BasicGet{Queue: queue}, room)
	_, ok = a.method.(*codec.BasicGetOk)
	return a.message, ok, err
}

// Ack acknowledges a delivery; with multiple, also all before it.
func (ch *Channel) Ack(tag uint64, multiple bool) error {
	defer ch.noteAck()
	return ch.sendNoWait(&codec.BasicAck{DeliveryTag: tag, Multiple: multiple})
}

// Nack rejects a delivery and all before it.
func (ch *Channel) Nack(tag uint64, requeue bool) error {
	return ch.sendNoWait(&codec.BasicNack{DeliveryTag: tag, Multiple: true, Requeue: requeue})
}

// Confirm puts the channel into confirm mode: the broker answers each later publish with a Verdict.
func (ch *Channel) Confirm() error {
	_, err := call[*codec.ConfirmSelectOk](ch, &codec.ConfirmSelect{})
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	ch.confirming = err == nil
	return err
}

// ConfirmWithoutCopies is like Confirm, for a user that never republishes. The channel then keeps no copy of a published message, so a returned message
// has the verdict Confirmed, and is only counted by TakeReturns.
func (ch *Channel) ConfirmWithoutCopies() error {
	err := ch.Confirm()
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	ch.countsReturnsOnly = true
	return err
}

// TakeReturns counts the messages that the broker has returned since the last call.
func (ch *Channel) TakeReturns() int {
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	n := ch.returns
	ch.returns = 0
	return n
}

// Publish queues a message for the broker. It waits while the connection's send buffer is full. A message that would make the
// broker close the connection is refused with field.ErrUnsendable. In confirm mode a mandatory message is kept until its verdict,
// so that its return can be recognised.
func (ch *Channel) Publish(m Content, mandatory bool) error {
	c := ch.conn
	room := int(c.tuned.FrameMax - codec.FrameOverhead)
	if err := field.CheckShort(nil, m.Exchange, m.RoutingKey); err != nil {
		return err
	}
	if codec.HeaderFixed+len(m.Properties) > c.maxHeader { // the broker would close the connection
		return fmt.Errorf("%w: its properties have %d bytes, and the broker's frame_max is %d", field.ErrUnsendable, len(m.Properties), c.tuned.FrameMax)
	}
	if m.Properties == nil {
		m.Properties = []byte{0, 0} // the encoding of no properties: all flags clear
	}
	if SupportsResends(c.ServerProperties) { // a Warren broker would close the connection for malformed properties
		if _, err := property.Scan(m.Properties); err != nil {
			return fmt.Errorf("%w: %w", field.ErrUnsendable, err)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := ch.awaitBuffer(); err != nil {
		return err
	}
	ch.requests.largestSent = max(ch.requests.largestSent, uint64(m.BodySize())) // no return from the broker can be larger than this
	c.send(ch.id, &codec.BasicPublish{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Mandatory: mandatory})
	c.out = codec.AppendHeaderFrame(c.out, ch.id, m.BodySize(), m.Properties)
	if m.Spooled != nil { // the body is in a temporary file instead of m.Body
		if err := ch.sendSpooled(m.Spooled, room); err != nil {
			return err
		}
	}
	if size := len(m.Body); size > maxOutboundBuffer { // growing frame by frame would take five times the memory
		c.out = bigcopy.Append(make([]byte, 0, len(c.out)+size+(size/room+1)*codec.FrameOverhead), c.out)
	}
	for rest := m.Body; len(rest) > 0; rest = rest[min(room, len(rest)):] {
		start := len(c.out)
		c.out = codec.CloseFrame(append(codec.OpenFrame(c.out, codec.FrameBody, ch.id), rest[:min(room, len(rest))]...), start)
	}
	if !mandatory || ch.countsReturnsOnly { // the verdict needs only a place in ch.sent, not the content
		m = Content{}
	}
	if ch.confirming {
		ch.sent = append(ch.sent, unconfirmed{content: m})
	}
	return nil
}

// AwaitVerdict waits for the next verdict, the end of the channel, or the end of ctx. It reads Notifications, so no other goroutine may.
func (ch *Channel) AwaitVerdict(ctx context.Context) (Verdict, error) {
	for {
		err := ch.Err()
		if v, ok := ch.NextVerdict(); ok {
			return v, nil
		}
		if err != nil {
			return undecided, err
		}
		select {
		case <-ch.notifications:
		case <-ctx.Done():
			return undecided, ctx.Err()
		}
	}
}
