package harness

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// deafConn is a connection that can stop reading.
type deafConn struct {
	net.Conn
	deaf chan struct{} // closed: nothing is read any more
	over <-chan struct{}
}

func (d *deafConn) Read(b []byte) (int, error) {
	select {
	case <-d.deaf:
		<-d.over
		return 0, io.EOF
	default:
	}
	return d.Conn.Read(b)
}

// DeafConsumer starts a consumer and then reads nothing more from its socket until the test ends.
func DeafConsumer(t *testing.T, uri, queue string, noAck bool) {
	t.Helper()
	d := &deafConn{deaf: make(chan struct{}), over: t.Context().Done()}
	conn, err := amqp.DialConfig(uri, amqp.Config{Heartbeat: time.Minute, Dial: func(network, addr string) (net.Conn, error) {
		nc, err := net.Dial(network, addr)
		d.Conn = nc
		return d, err
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Conn.Close() })
	deliveries, err := ChannelOf(t, conn).Consume(queue, "", noAck, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	close(d.deaf)
	go func() { // the library's goroutine must not wait for us
		for range deliveries {
		}
	}()
}

func AwaitConfirm(t *testing.T, c *amqp.DeferredConfirmation) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Hang)
	defer cancel()
	if ok, err := c.WaitContext(ctx); !ok || err != nil {
		t.Errorf("the last publish was not confirmed: %v, %v", ok, err)
	}
}
