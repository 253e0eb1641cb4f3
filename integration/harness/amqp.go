package harness

import (
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
)

func OnChannel(t *testing.T, uri string, f func(*amqp.Channel) error) {
	t.Helper()
	conn, ch := ChannelTo(t, uri)
	defer conn.Close()
	if err := f(ch); err != nil {
		t.Fatal(err)
	}
}

func BoundQueue(ch *amqp.Channel, name, key string) error {
	_, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-max-length": int32(10_000_000)})
	return FirstOf(err, ch.QueueBind(name, key, "shop", false, nil))
}

func ChannelOf(t *testing.T, conn *amqp.Connection) *amqp.Channel {
	t.Helper()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	return ch
}

func Dial(t *testing.T, uri string) *amqp.Connection {
	t.Helper()
	conn, err := amqp.Dial(uri)
	if err != nil {
		t.Fatalf("%s: %v", uri, err)
	}
	t.Cleanup(func() { _ = conn.Close() }) // the server may have closed it
	return conn
}

// DialAs connects through node i.
func DialAs(c *cluster.Cluster, i int, user, password, vhost string) (*amqp.Connection, error) {
	return amqp.DialConfig("amqp://"+c.Address(i)+"/", amqp.Config{
		Vhost: vhost, SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: password}},
	})
}

// MustRefuse checks that err, or what closes the channel or the connection soon, has the code and the text.
func MustRefuse(t *testing.T, what string, err error, closed <-chan *amqp.Error, code int, text string) {
	t.Helper()
	var e *amqp.Error
	if err == nil && closed != nil {
		select {
		case e = <-closed:
		case <-time.After(Hang):
		}
	} else if err != nil {
		e, _ = err.(*amqp.Error)
	}
	if e == nil || e.Code != code || !strings.Contains(e.Reason, text) {
		t.Errorf("%s: %v (%v), want %d %q", what, e, err, code, text)
	}
}

func MustDial(t *testing.T, c *cluster.Cluster, i int, user, password, vhost string) *amqp.Connection {
	t.Helper()
	conn, err := DialAs(c, i, user, password, vhost)
	if err != nil {
		t.Fatalf("connect to %s as %s: %v", c.Name(i), user, err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func MustChannel(t *testing.T, conn *amqp.Connection) (*amqp.Channel, <-chan *amqp.Error) {
	t.Helper()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	return ch, ch.NotifyClose(make(chan *amqp.Error, 1))
}

// DialChannel opens a connection to node i with one channel.
func DialChannel(t testing.TB, c *cluster.Cluster, i int) (*amqp.Connection, *amqp.Channel) {
	t.Helper()
	conn, err := amqp.Dial(c.URI(i))
	if err != nil {
		t.Fatalf("dial %s: %v", c.Name(i), err)
	}
	ch, err := conn.Channel()
	if err != nil {
		t.Fatalf("open a channel on %s: %v", c.Name(i), err)
	}
	return conn, ch
}

func ChannelTo(t *testing.T, uri string) (*amqp.Connection, *amqp.Channel) {
	t.Helper()
	conn, err := amqp.Dial(uri)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	return conn, ch
}

// consumeFrom opens a connection with one consumer, which has to acknowledge. Close the connection where there is no error.
func consumeFrom(uri, queue string, prefetch int) (*amqp.Connection, <-chan amqp.Delivery, error) {
	conn, err := amqp.Dial(uri)
	if err != nil {
		return nil, nil, err
	}
	var deliveries <-chan amqp.Delivery
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Qos(prefetch, 0, false)
	}
	if err == nil {
		deliveries, err = ch.Consume(queue, "", false, false, false, false, nil)
	}
	if err != nil {
		_ = conn.Close() // the server may have closed it
		return nil, nil, err
	}
	return conn, deliveries, nil
}
