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

// The wait before a refused message is published again doubles from firstRetry to lastRetry.
const (
	firstRetry = 20 * time.Millisecond
	lastRetry  = 5 * time.Second
)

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
	// Reopen makes the next Destination when that was closed or has lost its queue. Its error ends the run.
	Reopen func() (*amqp.Channel, error)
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
	// Refused is called with the reason whenever the run waits to publish a message again, and with nil when that one has arrived.
	Refused func(error)
}

var (
	errRefused    = errors.New("the destination refused a message: its queue is full, or too few of its mirrors are in sync")
	errUnroutable = errors.New("the destination queue does not exist any more")
	errCancelled  = errors.New("the source queue was deleted, or has moved to another node")
)

// Run moves messages until the count is reached (nil), ctx ends, or an end fails. When ctx ends, it waits a little for what is under way. The
// caller closes the channels, and the source delivers again what was not acknowledged.
//
// A refusal is no failure: a source may count how often it gets a message back, and drop it in the end. So the run keeps the message and
// publishes it again. It does so even if the source loses patience meanwhile, because the next run would take the message in vain.
func (f *Flow) Run(ctx context.Context) error {
	r := &run{Flow: f, transfer: transfer.New[Letter](f.Mode, f.Count, f.Window), sourceClosed: f.Source.NotifyClose(make(chan *amqp.Error, 1))}
	err := r.listen()
	for err == nil && !r.transfer.Done() {
		if ctx.Err() != nil {
			return r.finish(ctx)
		}
		err = r.step(ctx)
	}
	if errors.Is(err, errIdle) {
		return nil
	}
	return err
}

var errIdle = errors.New("no message has arrived")

type run struct {
	*Flow
	transfer                        *transfer.Transfer[Letter]
	returns                         chan amqp.Return
	sourceClosed, destinationClosed chan *amqp.Error
	// verdicts are those of the publishes that wait for their confirms, in order. The client's stream of confirms would report a refusal as a
	// success if it overtakes earlier confirms and an acknowledgement of several messages follows.
	verdicts []*amqp.DeferredConfirmation
	refusal  error         // why a message is to be published again, until the wait for that begins
	broken   bool          // the destination's channel is of no more use
	wait     time.Duration // before the last retry; 0: that has arrived
}

// listen prepares the destination's channel.
func (r *run) listen() error {
	r.broken, r.destinationClosed = false, r.Destination.NotifyClose(make(chan *amqp.Error, 1))
	if r.Mode != transfer.OnConfirm {
		return nil
	}
	r.returns = r.Destination.NotifyReturn(make(chan amqp.Return, r.Window+1))
	if err := r.Destination.Confirm(false); err != nil {
		return fmt.Errorf("ask the destination for confirms: %w", err)
	}
	return nil
}

// step waits for one thing to happen, and does what follows from it.
func (r *run) step(ctx context.Context) (err error) {
	if r.refusal != nil && len(r.verdicts) == 0 {
		err = r.retry(ctx)
	} else {
		err = r.await(ctx)
	}
	if err == nil && r.refusal == nil && ctx.Err() == nil {
		err = r.publish()
	}
	if err != nil {
		return err
	}
	return r.acknowledge()
}

func (r *run) await(ctx context.Context) error {
	var idle <-chan time.Time
	var answered <-chan struct{}
	deliveries, closed := r.Deliveries, r.destinationClosed
	if len(r.verdicts) > 0 {
		answered, closed = r.verdicts[0].Done(), nil // the end of a channel is an answer, too
	} else if r.Idle > 0 {
		idle = time.After(r.Idle)
	}
	if r.refusal != nil || r.wait > 0 {
		deliveries = nil
	}
	select {
	case d, open := <-deliveries:
		if !open {
			return lost(r.sourceClosed, "source", errCancelled)
		}
		if l := r.Address(&d); l.Drop {
			r.transfer.Skip(d.DeliveryTag)
		} else {
			r.transfer.Take(d.DeliveryTag, l)
		}
	case <-answered:
		r.readVerdicts()
	case why := <-closed:
		return ended("destination", why, amqp.ErrClosed)
	case <-idle:
		return errIdle
	case <-ctx.Done():
	}
	return nil
}

// retry waits until the oldest message may be published again.
func (r *run) retry(ctx context.Context) error {
	why := r.refusal
	r.Refused(why)
	r.refusal, r.wait = nil, min(max(2*r.wait, firstRetry), lastRetry)
	if !pause(ctx, r.wait, nil) || !r.broken {
		return nil
	}
	_ = r.Destination.Close() // it may be closed already
	ch, err := r.Reopen()
	if err != nil {
		return fmt.Errorf("%w; open it again: %w", why, err)
	}
	r.Destination = ch
	return r.listen()
}

// finish waits a little for the answers to what was published.
func (r *run) finish(ctx context.Context) error {
	for late := time.After(finishTimeout); len(r.verdicts) > 0; {
		select {
		case <-r.verdicts[0].Done():
			r.readVerdicts()
		case <-late:
			return ctx.Err()
		}
		if err := r.acknowledge(); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (r *run) publish() error {
	for l, ok := r.transfer.Next(); ok; l, ok = r.transfer.Next() {
		// What goes to a queue by its name must find it. An exchange may well have nobody for a message.
		mandatory := l.Mandatory || l.Exchange == ""
		verdict, err := r.Destination.PublishWithDeferredConfirm(l.Exchange, l.Key, mandatory, false, l.Publishing)
		switch {
		case err != nil && r.Mode != transfer.OnConfirm:
			return lost(r.destinationClosed, "destination", err)
		case err != nil:
			if r.readVerdicts(); !r.broken {
				r.abandon(lost(r.destinationClosed, "destination", err))
			}
			r.transfer.Refused()
			return nil
		case verdict != nil:
			r.verdicts = append(r.verdicts, verdict)
		}
	}
	return nil
}

// readVerdicts notes the answers that have come.
func (r *run) readVerdicts() {
	for len(r.verdicts) > 0 {
		select {
		case <-r.verdicts[0].Done():
		default:
			return
		}
		switch {
		case len(r.returns) > 0: // a message is returned before it is confirmed, and does not say which one it is
			r.abandon(errUnroutable)
			return
		case r.verdicts[0].Acked():
			if r.transfer.Confirmed(); r.wait > 0 {
				r.wait = 0
				r.Refused(nil)
			}
		case r.Destination.IsClosed():
			r.abandon(lost(r.destinationClosed, "destination", amqp.ErrClosed))
			return
		default:
			r.transfer.Refused()
			r.refusal = errRefused
		}
		r.verdicts = r.verdicts[1:]
	}
}

// abandon gives up the destination's channel, and the answers that it owes.
func (r *run) abandon(why error) {
	for range r.verdicts {
		r.transfer.Refused()
	}
	r.verdicts, r.refusal, r.broken = nil, why, true
}

func (r *run) acknowledge() error {
	tag, n := r.transfer.Acknowledge()
	if n == 0 {
		return nil
	}
	if err := r.Source.Ack(tag, true); err != nil {
		return lost(r.sourceClosed, "source", err)
	}
	r.Moved(n)
	return nil
}

// lost returns why an end was closed, or err if it does not say.
func lost(closed chan *amqp.Error, end string, err error) error {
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
	return fmt.Errorf("the %s closed the channel: %w", end, err)
}
