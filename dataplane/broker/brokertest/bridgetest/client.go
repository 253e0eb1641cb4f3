package bridgetest

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
	"warren/metadata/state"
)

// Says fails the test unless the text of got contains want.
func Says(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Fatalf("got %v, want %q in it", got, want)
	}
}

// Pass lets virtual time go by, and returns when all goroutines are blocked.
func Pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// Settle lets enough virtual time pass for all work that is not waiting for a long retry.
func Settle() { Pass(1100 * time.Millisecond) }

// Full returns the arguments of a queue that refuses more than n messages.
func Full(n int) amqp.Table {
	return amqp.Table{"x-max-length": int64(n), "x-overflow": "reject-publish"}
}

// Limited returns the arguments of a queue that drops a message after it was requeued more than n times.
func Limited(n int) amqp.Table {
	return amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": int64(n)}
}

// Channel opens a connection with one channel.
func (b *Broker) Channel() (*amqp.Channel, *amqp.Connection) {
	b.t.Helper()
	c, err := amqp.Open(b.pipe(), amqp.Config{Vhost: "/", SASL: []amqp.Authentication{&amqp.ExternalAuth{}}})
	must.Succeed(b.t, err)
	ch, err := c.Channel()
	must.Succeed(b.t, err)
	return ch, c
}

// Do runs f on a connection of its own.
func (b *Broker) Do(f func(*amqp.Channel) error) {
	b.t.Helper()
	ch, c := b.Channel()
	must.Succeed(b.t, f(ch))
	must.Succeed(b.t, c.Close())
}

// Declare makes a durable queue.
func (b *Broker) Declare(queue string, args amqp.Table) {
	b.t.Helper()
	b.Do(func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(queue, true, false, false, false, args)
		return err
	})
}

// Bind makes a topic exchange if there is none, and binds a queue to it.
func (b *Broker) Bind(queue, exchange, key string) {
	b.t.Helper()
	b.Do(func(ch *amqp.Channel) error {
		must.Succeed(b.t, ch.ExchangeDeclare(exchange, "topic", true, false, false, false, nil))
		return ch.QueueBind(queue, key, exchange, false, nil)
	})
}

// Delete deletes a queue.
func (b *Broker) Delete(queue string) {
	b.Meta.Must(&state.DeleteQueue{Vhost: "/", Name: queue, ID: b.ID(queue)})
}

// Publish sends a message for each byte of bodies, and then calls Settle.
func (b *Broker) Publish(exchange, key, bodies string) {
	b.t.Helper()
	b.Do(func(ch *amqp.Channel) error {
		for _, body := range []byte(bodies) {
			must.Succeed(b.t, ch.Publish(exchange, key, false, false, amqp.Publishing{Body: []byte{body}, DeliveryMode: amqp.Persistent}))
		}
		return nil
	})
	Settle()
}

// Get takes the next message of a queue.
func (b *Broker) Get(queue string) (d amqp.Delivery) {
	b.t.Helper()
	ok := false
	b.Do(func(ch *amqp.Channel) (err error) { d, ok, err = ch.Get(queue, true); return err })
	if !ok {
		b.t.Fatalf("queue %s of %s is empty", queue, b.name)
	}
	return d
}

// ID is the ID of a queue; 0 if there is none.
func (b *Broker) ID(queue string) (id uint64) {
	b.Meta.View(func(s *state.State) {
		if q, ok := s.Queue("/", queue); ok {
			id = q.ID
		}
	})
	return id
}

// Holds fails the test unless the bodies of a queue's messages, delivered or not, spell bodies.
func (b *Broker) Holds(queue, bodies string) {
	b.t.Helper()
	synctest.Wait()
	if got := strings.Join(b.Queues.Bodies(b.ID(queue)), ""); got != bodies {
		b.t.Fatalf("queue %s of %s holds %q, want %q", queue, b.name, got, bodies)
	}
}
