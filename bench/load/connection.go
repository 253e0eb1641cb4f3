package load

import (
	"context"

	"warren/bench/load/fastclient"
)

// Library is the AMQP client that a publisher or consumer uses.
type Library string

// Libraries.
const (
	// Wire is package fastclient. It batches many publishes or acknowledgements into one write, so that the broker, and not the client,
	// limits the load.
	Wire Library = ""
	// AMQP091 is the unmodified github.com/rabbitmq/amqp091-go, used as an application uses it.
	AMQP091 Library = "amqp091"
)

// connection is a connection with one channel, which either publishes or consumes. The methods are those of [fastclient.Conn].
type connection interface {
	// startPublishing turns confirms on, and sets the queue, size and persistence of the messages that Publish sends.
	startPublishing(cfg PublisherConfig) error
	// Publish buffers a message whose body begins with head, until the next Flush.
	Publish(head []byte)
	Consume(queue string, prefetch uint16, noAck bool) error
	Ack(tag uint64, multiple bool)
	Full() bool
	Flush() error
	Next() (fastclient.Event, error)
	Buffered() bool
	Close() error
	Closed() bool
}

func (l Library) dial(ctx context.Context, uri string) (connection, error) {
	if l == AMQP091 {
		return dialAMQP091(ctx, uri)
	}
	conn, err := fastclient.Dial(ctx, uri)
	if err != nil {
		return nil, err
	}
	return &wireConnection{Conn: conn}, nil
}

type wireConnection struct {
	*fastclient.Conn
	template *fastclient.Template
}

func (c *wireConnection) startPublishing(cfg PublisherConfig) error {
	c.template = c.Template(cfg.Queue, cfg.Size, cfg.Persistent)
	return c.Confirm()
}

func (c *wireConnection) Publish(head []byte) { c.Conn.Publish(c.template, head) }
