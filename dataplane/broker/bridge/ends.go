package bridge

import (
	"errors"
	"fmt"

	"warren/dataplane/amqp/outbound"
	"warren/dataplane/broker/transfer"
	"warren/dataplane/door"
)

// end is what both ends of a Flow have. The methods here and below are those of outbound.Channel.
type end interface {
	Connection() *outbound.Conn
	News() <-chan struct{}
	Err() error
	Close()
}

// Source is an *outbound.Channel or a *Receiver.
type Source interface {
	end
	OpenWindow() *outbound.Window
	Consume(queue, tag string, prefetch int, args door.Table) (string, error)
	Cancel(tag string) error
	Deliveries() (all []outbound.Received, cancelled bool)
	Ack(tag uint64, multiple bool) error
}

// destination is an *outbound.Channel or a *Sender.
type destination interface {
	end
	Publish(c outbound.Content, mandatory bool) error
	NextVerdict() (outbound.Verdict, bool)
	TakeReturns() int
}

func (f *Flow) inspectSource() (door.QueueInfo, error) {
	if ch, ok := f.Source.(*outbound.Channel); ok {
		return ch.QueueDeclare(door.QueueDeclare{Name: f.Queue, Passive: true})
	}
	return door.QueueInfo{}, errors.New("AMQP 1.0 cannot tell the length of a queue")
}

// openDestination returns one that answers each publish.
func (f *Flow) openDestination() (destination, error) {
	if f.Attach != nil {
		return f.Attach()
	}
	ch, err := f.Open()
	if err != nil {
		return nil, err
	}
	ask := ch.Observe
	if f.Mode == transfer.OnConfirm {
		ask = ch.Confirm
	}
	if err := ask(); err != nil {
		return nil, fmt.Errorf("ask the destination for confirms: %w", err)
	}
	return ch, nil
}
