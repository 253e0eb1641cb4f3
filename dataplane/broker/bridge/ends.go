package bridge

import (
	"cmp"
	"errors"
	"fmt"

	"warren/dataplane/broker/bridge/transfer"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
)

// This file lets a Flow, which moves messages from a source to a destination, treat both protocols alike. An end is an amqpclient.Channel
// for AMQP 0-9-1, and a Receiver or a Sender for AMQP 1.0.

// end has the methods that the source and the destination of a Flow share. The methods of these three interfaces are those of
// amqpclient.Channel.
type end interface {
	Connection() *amqpclient.Conn
	Notifications() <-chan struct{}
	Err() error
	Close()
}

// Source is an *amqpclient.Channel or a *Receiver.
type Source interface {
	end
	OpenWindow() *amqpclient.Window
	Consume(queue, tag string, prefetch int, args door.Table) (string, error)
	Cancel(tag string) error
	Deliveries() (all []amqpclient.Delivery, cancelled bool)
	Ack(tag uint64, multiple bool) error
}

// destination is an *amqpclient.Channel or a *Sender.
type destination interface {
	end
	Publish(c amqpclient.Content, mandatory bool) error
	NextVerdict() (amqpclient.Verdict, bool)
	TakeReturns() int
}

// inspectSource returns the length and the number of consumers of the source queue.
func (f *Flow) inspectSource() (door.QueueInfo, error) {
	if ch, ok := f.Source.(*amqpclient.Channel); ok {
		return ch.QueueDeclare(door.QueueDeclare{Name: f.Queue, Passive: true})
	}
	return door.QueueInfo{}, errors.New("AMQP 1.0 cannot tell the length of a queue")
}

// openDestination opens a channel or link to the destination, on which each publish is answered with a verdict: a confirm, a nack or a
// return.
func (f *Flow) openDestination() (destination, error) {
	if f.Attach != nil { // AMQP 1.0
		return f.Attach()
	}
	ch, err := f.Open()
	if err != nil {
		return nil, err
	}
	// Both methods turn on publisher confirms. ConfirmWithoutCopies keeps no copy of a published message, and is for a flow that never
	// publishes one again.
	ask := ch.ConfirmWithoutCopies
	if f.Mode == transfer.OnConfirm {
		ask = ch.Confirm
	}
	if err := ask(); err != nil {
		return nil, fmt.Errorf("ask the destination for confirms: %w", err)
	}
	return ch, nil
}

// refusal is ErrNacked in the destination's own words.
type refusal string

func (r refusal) Error() string { return "the destination refused it: " + string(r) }

func (r refusal) Unwrap() error { return ErrNacked }

// refusalOr returns the destination's own reason for its last refusal, which only AMQP 1.0 gives, or else usual.
func (r *run) refusalOr(usual error) error {
	if s, ok := r.to.(*Sender); ok {
		return cmp.Or(s.lastReason(), usual)
	}
	return usual
}

// hasCredit reports whether the destination accepts a publish now, which is always so with AMQP 0-9-1. A run must not block inside a
// publish, because it could not acknowledge the confirmed messages meanwhile.
func (r *run) hasCredit() bool {
	s, ok := r.to.(*Sender)
	if !ok {
		return true
	}
	lacks := s.lacksCredit()
	r.alarm.lacksCredit(lacks)
	return !lacks
}
