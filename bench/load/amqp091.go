package load

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/bench/load/fastclient"
	"warren/bench/load/ledger"
)

const (
	handshakeLimit = 30 * time.Second
	closeLimit     = 5 * time.Second
)

var errChannelEnded = errors.New("the connection or the channel was closed, or the consumer cancelled")

// amqp091Connection is a connection of the public Go client. Each publish and each acknowledgement is one call of the library.
type amqp091Connection struct {
	conn    *amqp.Connection
	channel *amqp.Channel
	ended   chan *amqp.Error
	closed  atomic.Bool

	queue    string
	message  amqp.Publishing
	heads    []byte // the ledger heads of the messages that the next Flush publishes
	confirms chan amqp.Confirmation

	deliveries <-chan amqp.Delivery
	ackErr     error
}

func dialAMQP091(ctx context.Context, uri string) (connection, error) {
	conn, err := amqp.DialConfig(uri, amqp.Config{Heartbeat: time.Minute, Dial: func(network, address string) (net.Conn, error) {
		conn, err := (&net.Dialer{Timeout: handshakeLimit}).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return conn, conn.SetDeadline(time.Now().Add(handshakeLimit)) // the library clears it after the handshake
	}})
	if err != nil {
		return nil, fmt.Errorf("open a connection: %w", err)
	}
	c := &amqp091Connection{conn: conn}
	if c.channel, err = conn.Channel(); err != nil {
		return nil, errors.Join(fmt.Errorf("open a channel: %w", err), c.Close())
	}
	c.ended = c.channel.NotifyClose(make(chan *amqp.Error, 1))
	return c, nil
}

func (c *amqp091Connection) startPublishing(cfg PublisherConfig) error {
	c.queue, c.message.Body = cfg.Queue, make([]byte, cfg.Size)
	for i := range c.message.Body {
		c.message.Body[i] = byte(i)
	}
	if cfg.Persistent {
		c.message.DeliveryMode = amqp.Persistent
	}
	c.confirms = c.channel.NotifyPublish(make(chan amqp.Confirmation, cfg.Window))
	if err := c.channel.Confirm(false); err != nil {
		return fmt.Errorf("confirm.select: %w", err)
	}
	return nil
}

// Publish only queues the message for Flush, because the publisher must have counted a message before its confirm arrives.
func (c *amqp091Connection) Publish(head []byte) { c.heads = append(c.heads, head...) }

func (c *amqp091Connection) Full() bool { return true }

func (c *amqp091Connection) Flush() error {
	heads := c.heads
	c.heads = c.heads[:0]
	for head := range slices.Chunk(heads, ledger.HeadSize) {
		copy(c.message.Body, head)
		if err := c.channel.Publish("", c.queue, false, false, c.message); err != nil {
			return fmt.Errorf("publish: %w", err)
		}
	}
	return c.ackErr
}

func (c *amqp091Connection) Consume(queue string, prefetch uint16, noAck bool) (err error) {
	if err := c.channel.Qos(int(prefetch), 0, false); err != nil {
		return fmt.Errorf("basic.qos %d: %w", prefetch, err)
	}
	if c.deliveries, err = c.channel.Consume(queue, "bench", noAck, false, false, false, nil); err != nil {
		return fmt.Errorf("consume from %q: %w", queue, err)
	}
	return nil
}

func (c *amqp091Connection) Ack(tag uint64, multiple bool) {
	if err := c.channel.Ack(tag, multiple); err != nil {
		c.ackErr = fmt.Errorf("acknowledge: %w", err)
	}
}

func (c *amqp091Connection) Next() (fastclient.Event, error) {
	if c.confirms == nil {
		if d, ok := <-c.deliveries; ok {
			return fastclient.Event{Kind: fastclient.Delivery, Tag: d.DeliveryTag, Redelivered: d.Redelivered, Body: d.Body}, nil
		}
	} else if confirm, ok := <-c.confirms; ok && confirm.Ack {
		return fastclient.Event{Kind: fastclient.Ack, Tag: confirm.DeliveryTag}, nil
	} else if ok {
		return fastclient.Event{Kind: fastclient.Nack, Tag: confirm.DeliveryTag}, nil
	}
	select {
	case cause := <-c.ended:
		if cause != nil {
			return fastclient.Event{}, fmt.Errorf("read: %w", cause)
		}
	default:
	}
	return fastclient.Event{}, errChannelEnded
}

func (c *amqp091Connection) Buffered() bool { return len(c.confirms) > 0 }

// Close ignores the broker's answer, because the ledger of messages decides whether a measurement is valid, however its connections end.
func (c *amqp091Connection) Close() error {
	if !c.closed.Swap(true) {
		_ = c.conn.CloseDeadline(time.Now().Add(closeLimit))
	}
	return nil
}

func (c *amqp091Connection) Closed() bool { return c.closed.Load() }
