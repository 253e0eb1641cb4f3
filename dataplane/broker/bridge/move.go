package bridge

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/transfer"
)

// finishTimeout is how long a run that is to end waits for the confirms of what is under way, so that nothing comes twice.
const finishTimeout = 5 * time.Second

// batch is how many confirms are read before the source is told.
const batch = 256

// Letter is a message as it is published.
type Letter struct {
	Drop          bool // acknowledge it, and do not publish it
	Mandatory     bool // it must reach a queue, also through an exchange
	Exchange, Key string
	amqp.Publishing
}

// Flow is a run between two open channels.
type Flow struct {
	Source, Destination *amqp.Channel
	// Deliveries are the source's. At most Window are under way.
	Deliveries <-chan amqp.Delivery
	Window     int
	Mode       transfer.Mode
	Count      int64 // messages to move; negative: no limit
	// Idle, if not 0, ends the run without an error when nothing is under way and nothing has come for so long.
	Idle time.Duration
	// Address makes of a delivery what is published.
	Address func(*amqp.Delivery) Letter
	// Moved is called with how many more messages the source has been told to forget.
	Moved func(int)
}

// Errors of Run. Whatever is under way then is delivered again by the source.
var (
	ErrRefused    = errors.New("the destination refused a message: its queue is full, or too few of its mirrors are in sync")
	ErrUnroutable = errors.New("the destination queue does not exist any more")
	ErrCancelled  = errors.New("the source queue was deleted, or has moved to another node")
)

// Run moves messages until the count is reached (nil), ctx ends, or an end fails. When ctx ends, it waits a little for what is under way. The
// caller closes the connections.
func (f *Flow) Run(ctx context.Context) error {
	r := &run{Flow: f, transfer: transfer.New(f.Mode, f.Count), sourceClosed: f.Source.NotifyClose(make(chan *amqp.Error, 1)),
		destinationClosed: f.Destination.NotifyClose(make(chan *amqp.Error, 1)), deliveries: f.Deliveries}
	if f.Mode == transfer.OnConfirm {
		r.confirms = f.Destination.NotifyPublish(make(chan amqp.Confirmation, f.Window+1))
		r.returns = f.Destination.NotifyReturn(make(chan amqp.Return, f.Window+1))
		if err := f.Destination.Confirm(false); err != nil {
			return fmt.Errorf("ask the destination for confirms: %w", err)
		}
	}
	return r.loop(ctx)
}

type run struct {
	*Flow
	transfer                        *transfer.Transfer
	deliveries                      <-chan amqp.Delivery
	confirms                        chan amqp.Confirmation
	returns                         chan amqp.Return
	sourceClosed, destinationClosed chan *amqp.Error
	// verdicts are those of the publishes that wait for their confirms, in order. The client's stream of confirms reports a refusal as a success
	// if it overtakes earlier confirms and an acknowledgement of several messages follows.
	verdicts []interface{ Acked() bool }
}

func (r *run) loop(ctx context.Context) error {
	stop := ctx.Done()
	var late <-chan time.Time
	for !r.transfer.Done() {
		if stop == nil && r.transfer.UnderWay() == 0 {
			return ctx.Err()
		}
		var idle <-chan time.Time
		if r.Idle > 0 && r.transfer.UnderWay() == 0 {
			idle = time.After(r.Idle)
		}
		select {
		case <-idle:
			return nil
		case d, open := <-r.deliveries:
			if !open {
				return r.lost(r.sourceClosed, "source", ErrCancelled)
			}
			if err := r.publish(&d); err != nil {
				return err
			}
		case c, open := <-r.confirms:
			if !open {
				return r.lost(r.destinationClosed, "destination", amqp.ErrClosed)
			}
			if err := r.confirmed(c); err != nil {
				return err
			}
		case err := <-r.destinationClosed:
			return ended("destination", err, amqp.ErrClosed)
		case <-stop:
			stop, r.deliveries, late = nil, nil, time.After(finishTimeout)
		case <-late:
			return ctx.Err()
		}
		if err := r.acknowledge(); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) publish(d *amqp.Delivery) error {
	l := r.Address(d)
	if l.Drop {
		r.transfer.Skip(d.DeliveryTag)
		return nil
	}
	if !r.transfer.Take(d.DeliveryTag) {
		return nil // it is returned to its queue when the connection closes
	}
	// What goes to a queue by its name must find it. An exchange may well have nobody for a message.
	mandatory := l.Mandatory || l.Exchange == ""
	verdict, err := r.Destination.PublishWithDeferredConfirm(l.Exchange, l.Key, mandatory, false, l.Publishing)
	if err != nil {
		return r.lost(r.destinationClosed, "destination", err)
	}
	if verdict != nil {
		r.verdicts = append(r.verdicts, verdict)
	}
	return nil
}

// confirmed also notes the confirms that have come meanwhile.
func (r *run) confirmed(c amqp.Confirmation) error {
	for range batch {
		if err := r.note(c); err != nil {
			return err
		}
		select {
		case next, open := <-r.confirms:
			if !open {
				return r.lost(r.destinationClosed, "destination", amqp.ErrClosed)
			}
			c = next
		default:
			return nil
		}
	}
	return r.note(c)
}

// note takes one confirm. A message that could not be routed is returned before it is confirmed.
func (r *run) note(c amqp.Confirmation) error {
	select {
	case <-r.returns:
		return ErrUnroutable
	default:
	}
	if len(r.verdicts) > 0 {
		c.Ack, r.verdicts = r.verdicts[0].Acked(), r.verdicts[1:]
	}
	if !c.Ack {
		return ErrRefused
	}
	r.transfer.Confirmed(c.DeliveryTag)
	return nil
}

func (r *run) acknowledge() error {
	before := r.transfer.UnderWay()
	tag, ok := r.transfer.Acknowledge()
	if !ok {
		return nil
	}
	if err := r.Source.Ack(tag, true); err != nil {
		return r.lost(r.sourceClosed, "source", err)
	}
	r.Moved(before - r.transfer.UnderWay())
	return nil
}

// lost returns why an end was closed, or err if it does not say.
func (r *run) lost(closed chan *amqp.Error, end string, err error) error {
	select {
	case why := <-closed:
		return ended(end, why, err)
	case <-time.After(time.Second): // the reason comes by another way than the end
		return ended(end, nil, err)
	}
}

func ended(end string, why *amqp.Error, err error) error {
	if why != nil {
		err = why
	}
	return fmt.Errorf("the %s ended the connection: %w", end, err)
}
