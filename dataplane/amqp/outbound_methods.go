package amqp

import (
	"context"
	"errors"
	"fmt"
	"math"

	"warren/dataplane/large"
)

// ErrUnsendable is wrapped by errors about a name or a message that the protocol cannot carry. The channel stays open.
var ErrUnsendable = errors.New("it cannot be sent")

// sendable refuses what the encoder would cut or leave out.
func sendable(args Table, names ...string) error {
	for _, name := range names {
		if len(name) > math.MaxUint8 {
			return fmt.Errorf("%w: a name, routing key or property has more than 255 bytes", ErrUnsendable)
		}
	}
	if len(args) > 0 {
		if _, err := AppendTable(nil, args); err != nil {
			return fmt.Errorf("%w: %w", ErrUnsendable, err)
		}
	}
	return nil
}

// checkedCall is call for a method with arguments and names, whose answer says nothing.
func checkedCall[T method](ch *OutboundChannel, m method, args Table, names ...string) error {
	err := sendable(args, names...)
	if err == nil {
		_, err = call[T](ch, m)
	}
	return err
}

// QueueDeclare declares a queue, or finds it.
func (ch *OutboundChannel) QueueDeclare(d QueueDeclare) (QueueInfo, error) {
	if err := sendable(d.Arguments, d.Name); err != nil {
		return QueueInfo{}, err
	}
	ok, err := call[*queueDeclareOk](ch, &queueDeclare{
		Queue: d.Name, Passive: d.Passive, Durable: d.Durable, Exclusive: d.Exclusive, AutoDelete: d.AutoDelete, Arguments: d.Arguments,
	})
	if err != nil {
		return QueueInfo{}, err
	}
	return QueueInfo{Name: ok.Queue, Messages: ok.MessageCount, Consumers: ok.ConsumerCount}, nil
}

// QueueDelete deletes a queue with its messages.
func (ch *OutboundChannel) QueueDelete(d QueueDelete) error {
	return checkedCall[*queueDeleteOk](ch, &queueDelete{Queue: d.Name, IfUnused: d.IfUnused, IfEmpty: d.IfEmpty}, nil, d.Name)
}

// QueuePurge drops a queue's ready messages.
func (ch *OutboundChannel) QueuePurge(name string) error {
	return checkedCall[*queuePurgeOk](ch, &queuePurge{Queue: name}, nil, name)
}

// QueueBind binds a queue. With noWait it does not wait for the answer, and a refusal closes the channel later.
func (ch *OutboundChannel) QueueBind(b Binding, noWait bool) error {
	m := &queueBind{Queue: b.Destination, Exchange: b.Source, RoutingKey: b.RoutingKey, NoWait: noWait, Arguments: b.Arguments}
	if err := sendable(b.Arguments, b.Destination, b.Source, b.RoutingKey); err != nil {
		return err
	}
	if noWait {
		return ch.cast(m)
	}
	_, err := call[*queueBindOk](ch, m)
	return err
}

// QueueUnbind removes a queue's binding.
func (ch *OutboundChannel) QueueUnbind(b Binding) error {
	m := &queueUnbind{Queue: b.Destination, Exchange: b.Source, RoutingKey: b.RoutingKey, Arguments: b.Arguments}
	return checkedCall[*queueUnbindOk](ch, m, b.Arguments, b.Destination, b.Source, b.RoutingKey)
}

// ExchangeDeclare declares an exchange, or finds it.
func (ch *OutboundChannel) ExchangeDeclare(d ExchangeDeclare) error {
	return checkedCall[*exchangeDeclareOk](ch, &exchangeDeclare{
		Exchange: d.Name, Type: d.Type, Passive: d.Passive, Durable: d.Durable, AutoDelete: d.AutoDelete, Internal: d.Internal,
		Arguments: d.Arguments,
	}, d.Arguments, d.Name, d.Type)
}

// ExchangeDelete deletes an exchange.
func (ch *OutboundChannel) ExchangeDelete(d ExchangeDelete) error {
	return checkedCall[*exchangeDeleteOk](ch, &exchangeDelete{Exchange: d.Name, IfUnused: d.IfUnused}, nil, d.Name)
}

// ExchangeUnbind removes an exchange's binding to another.
func (ch *OutboundChannel) ExchangeUnbind(b Binding) error {
	m := &exchangeUnbind{Destination: b.Destination, Source: b.Source, RoutingKey: b.RoutingKey, Arguments: b.Arguments}
	return checkedCall[*exchangeUnbindOk](ch, m, b.Arguments, b.Destination, b.Source, b.RoutingKey)
}

// ExchangeBind binds an exchange to another.
func (ch *OutboundChannel) ExchangeBind(b Binding) error {
	m := &exchangeBind{Destination: b.Destination, Source: b.Source, RoutingKey: b.RoutingKey, Arguments: b.Arguments}
	return checkedCall[*exchangeBindOk](ch, m, b.Arguments, b.Destination, b.Source, b.RoutingKey)
}

// Consume starts a consumer that acknowledges and has at most prefetch messages at a time. With the tag "" the broker chooses one.
func (ch *OutboundChannel) Consume(queue, tag string, prefetch int, args Table) (string, error) {
	err := checkedCall[*basicQosOk](ch, &basicQos{PrefetchCount: uint16(min(prefetch, math.MaxUint16))}, args, queue, tag)
	if err != nil {
		return "", err
	}
	ok, err := call[*basicConsumeOk](ch, &basicConsume{Queue: queue, ConsumerTag: tag, Arguments: args})
	if err != nil {
		return "", err
	}
	return ok.ConsumerTag, nil
}

// Cancel ends a consumer. What it was given stays with the channel.
func (ch *OutboundChannel) Cancel(tag string) error {
	return checkedCall[*basicCancelOk](ch, &basicCancel{ConsumerTag: tag}, nil)
}

// Get takes one message, which is to be acknowledged; ok is false if the queue is empty.
func (ch *OutboundChannel) Get(queue string) (d Received, ok bool, err error) {
	return ch.GetWithin(queue, nil)
}

// GetWithin is Get, but calls room with the length of the body before it reads that. room may wait. If it fails, the
// body is thrown away, and the caller closes the channel to give the message back.
func (ch *OutboundChannel) GetWithin(queue string, room func(body int64) error) (d Received, ok bool, err error) {
	if err := sendable(nil, queue); err != nil {
		return d, false, err
	}
	a, err := ch.askWithin(&basicGet{Queue: queue}, room)
	_, ok = a.method.(*basicGetOk)
	return a.message, ok, err
}

// Ack acknowledges a delivery; with multiple, also all before it.
func (ch *OutboundChannel) Ack(tag uint64, multiple bool) error {
	defer ch.noteAck()
	return ch.cast(&basicAck{DeliveryTag: tag, Multiple: multiple})
}

// Nack rejects a delivery and all before it.
func (ch *OutboundChannel) Nack(tag uint64, requeue bool) error {
	return ch.cast(&basicNack{DeliveryTag: tag, Multiple: true, Requeue: requeue})
}

// Confirm has the broker answer each later publish with a Verdict.
func (ch *OutboundChannel) Confirm() error {
	_, err := call[*confirmSelectOk](ch, &confirmSelect{})
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	ch.confirming = err == nil
	return err
}

// Observe is Confirm for a user that publishes nothing again. The channel keeps no message until its verdict, so one that
// is returned has the verdict Confirmed, and is counted by TakeReturns.
func (ch *OutboundChannel) Observe() error {
	err := ch.Confirm()
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	ch.observing = true
	return err
}

// TakeReturns counts the messages that the broker has returned since the last call.
func (ch *OutboundChannel) TakeReturns() int {
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	n := ch.returns
	ch.returns = 0
	return n
}

// Publish sends a message. It waits while the broker does not read.
func (ch *OutboundChannel) Publish(m Content, mandatory bool) error {
	c := ch.conn
	room := int(c.tuned.FrameMax - frameOverhead)
	if err := sendable(nil, m.Exchange, m.RoutingKey); err != nil {
		return err
	}
	if headerFixed+len(m.Properties) > c.maxHeader { // the broker would close the connection
		return fmt.Errorf("%w: its properties have %d bytes, and the broker's frame_max is %d", ErrUnsendable, len(m.Properties), c.tuned.FrameMax)
	}
	if m.Properties == nil {
		m.Properties = []byte{0, 0}
	}
	if TakesResends(c.Server) { // it is a Warren, and would close the connection, too
		if _, err := ScanProperties(m.Properties); err != nil {
			return fmt.Errorf("%w: %w", ErrUnsendable, err)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := ch.awaitBuffer(); err != nil {
		return err
	}
	c.send(ch.id, &basicPublish{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Mandatory: mandatory})
	c.out = appendHeaderFrame(c.out, ch.id, m.BodySize(), m.Properties)
	if m.Spooled != nil {
		if err := ch.sendSpooled(m.Spooled, room); err != nil {
			return err
		}
	}
	if size := len(m.Body); size > maxOutboundBuffer { // growing frame by frame would take five times the memory
		c.out = large.Append(make([]byte, 0, len(c.out)+size+(size/room+1)*frameOverhead), c.out)
	}
	for rest := m.Body; len(rest) > 0; rest = rest[min(room, len(rest)):] {
		start := len(c.out)
		c.out = closeFrame(append(openFrame(c.out, frameBody, ch.id), rest[:min(room, len(rest))]...), start)
	}
	if !mandatory || ch.observing {
		m = Content{}
	}
	if ch.confirming {
		ch.sent = append(ch.sent, unconfirmed{content: m})
	}
	return nil
}

// AwaitVerdict is NextVerdict for a user that does nothing else meanwhile.
func (ch *OutboundChannel) AwaitVerdict(ctx context.Context) (Verdict, error) {
	for {
		err := ch.Err()
		if v, ok := ch.NextVerdict(); ok {
			return v, nil
		}
		if err != nil {
			return undecided, err
		}
		select {
		case <-ch.news:
		case <-ctx.Done():
			return undecided, ctx.Err()
		}
	}
}
