package test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	publishInterval = 250 * time.Millisecond
	answerLimit     = 30 * time.Second
)

// ledger publishes to three kinds of queue through a service, and knows what each has confirmed and not yet delivered.
type ledger struct {
	uri string

	mu        sync.Mutex
	owed      map[string]map[string]bool // message IDs by queue
	delivered map[string]bool
}

var ledgerQueues = map[string]amqp.Table{"quorum": {"x-queue-type": "quorum"}, "everywhere": nil, "pair": nil}

// newLedger publishes until the test ends. It reads the password once, as applications do.
func newLedger(t *testing.T, s statefulSet, service, secret string) *ledger {
	t.Helper()
	sh(t, s.in(0, `rabbitmqctl set_policy everywhere ^everywhere '{"ha-mode":"all","ha-sync-mode":"automatic"}'`))
	sh(t, s.in(0, `rabbitmqctl set_policy pair ^pair '{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}'`))
	user := url.UserPassword(secretKey(t, secret, "username"), secretKey(t, secret, "password"))
	l := &ledger{uri: "amqp://" + user.String() + "@" + service, owed: map[string]map[string]bool{}, delivered: map[string]bool{}}
	for queue, arguments := range ledgerQueues {
		l.owed[queue] = map[string]bool{}
		l.retry(t, func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare(queue, true, false, false, false, arguments)
			return err
		})
	}
	var publishers sync.WaitGroup
	t.Cleanup(publishers.Wait)
	for queue := range ledgerQueues {
		publishers.Go(func() { l.keepPublishing(t.Context(), queue) })
	}
	return l
}

func (l *ledger) onChannel(use func(*amqp.Channel) error) error {
	conn, err := amqp.DialConfig(l.uri, amqp.Config{Dial: amqp.DefaultDial(5 * time.Second), Heartbeat: 5 * time.Second})
	if err != nil {
		return err
	}
	defer func() { _ = conn.CloseDeadline(time.Now().Add(answerLimit)) }()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	return use(ch)
}

func (l *ledger) retry(t *testing.T, use func(*amqp.Channel) error) {
	t.Helper()
	eventually(t, func() error { return l.onChannel(use) })
}

func (l *ledger) keepPublishing(ctx context.Context, queue string) {
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		_ = l.onChannel(func(ch *amqp.Channel) (err error) { // pods come and go
			for ; err == nil && ctx.Err() == nil; time.Sleep(publishInterval) {
				_, err = l.publish(ctx, ch, queue, 10)
			}
			return err
		})
	}
}

func (l *ledger) publish(ctx context.Context, ch *amqp.Channel, queue string, size int) (id string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	id = rand.Text()
	confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false,
		amqp.Publishing{MessageId: id, DeliveryMode: amqp.Persistent, Body: make([]byte, size)})
	if err != nil {
		return id, err
	}
	if ok, err := confirm.WaitContext(ctx); !ok {
		return id, errors.Join(fmt.Errorf("%s does not confirm", queue), err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.owed[queue][id] = true
	return id, nil
}

// step gives each queue a backlog of 2 MB, and makes a change. Afterwards each must confirm, and deliver all that it owes.
func (l *ledger) step(t *testing.T, name string, change func()) {
	t.Helper()
	began := time.Now()
	for queue := range ledgerQueues {
		l.retry(t, func(ch *amqp.Channel) (err error) {
			for i := 0; i < 100 && err == nil; i++ {
				_, err = l.publish(t.Context(), ch, queue, 20_000)
			}
			return err
		})
	}
	change()
	confirmed := 0
	for queue := range ledgerQueues {
		l.mu.Lock()
		owed := l.owed[queue]
		l.owed[queue] = map[string]bool{}
		l.mu.Unlock()
		confirmed += len(owed)
		l.retry(t, func(ch *amqp.Channel) error { return l.drain(t.Context(), ch, queue) })
		maps.DeleteFunc(owed, func(id string, _ bool) bool { return l.delivered[id] })
		if len(owed) > 0 {
			t.Fatalf("%s: the queue %s has lost %d confirmed messages", name, queue, len(owed))
		}
	}
	t.Logf("%s: all %d confirmed messages were delivered (%v)", name, confirmed, time.Since(began).Round(time.Second))
}

// drain consumes up to a message that it publishes first.
func (l *ledger) drain(ctx context.Context, ch *amqp.Channel, queue string) error {
	last, err := l.publish(ctx, ch, queue, 0)
	if err != nil {
		return err
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	for err == nil && !l.delivered[last] {
		select {
		case d := <-deliveries:
			l.delivered[d.MessageId] = true
			err = d.Ack(false) // fails if the channel has ended
		case <-time.After(answerLimit):
			err = fmt.Errorf("%s does not deliver", queue)
		}
	}
	return err
}
