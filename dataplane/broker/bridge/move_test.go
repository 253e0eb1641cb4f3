package bridge

import (
	"errors"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/transfer"
)

// However many confirms wait, none is passed over.
func TestEveryConfirmCounts(t *testing.T) {
	const messages = 3*batch + 7
	r := &run{transfer: transfer.New(transfer.OnConfirm, -1), confirms: make(chan amqp.Confirmation, messages), returns: make(chan amqp.Return, 1)}
	for n := uint64(1); n <= messages; n++ {
		r.transfer.Take(n)
		r.confirms <- amqp.Confirmation{DeliveryTag: n, Ack: true}
	}
	for len(r.confirms) > 0 {
		if err := r.confirmed(<-r.confirms); err != nil {
			t.Fatal(err)
		}
	}
	if tag, _ := r.transfer.Acknowledge(); tag != messages {
		t.Errorf("acknowledged up to %d of %d", tag, messages)
	}
	r.transfer.Take(messages + 1)
	r.returns <- amqp.Return{}
	if err := r.confirmed(amqp.Confirmation{DeliveryTag: messages + 1, Ack: true}); !errors.Is(err, ErrUnroutable) {
		t.Errorf("a message that came back: %v", err)
	}
	if err := r.confirmed(amqp.Confirmation{DeliveryTag: messages + 1}); !errors.Is(err, ErrRefused) {
		t.Errorf("a message that was refused: %v", err)
	}
	if r.transfer.UnderWay() != 1 {
		t.Error("a message that is not safe counts as such")
	}
}

type verdict bool

func (v verdict) Acked() bool { return bool(v) }

func TestRefusalUnderALaterConfirm(t *testing.T) {
	r := &run{transfer: transfer.New(transfer.OnConfirm, -1)}
	r.verdicts = append(r.verdicts, verdict(true), verdict(false))
	first, second := r.note(amqp.Confirmation{DeliveryTag: 1, Ack: true}), r.note(amqp.Confirmation{DeliveryTag: 2, Ack: true})
	if first != nil || !errors.Is(second, ErrRefused) {
		t.Errorf("the confirmed message: %v; the refused one: %v", first, second)
	}
}
