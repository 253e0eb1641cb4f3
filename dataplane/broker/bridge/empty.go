package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/retry"
)

// This file retires a queue that a job has declared at its source and no longer needs, for example after an edit. The queue may still hold
// messages, so the job moves them to the destination before it deletes the queue.

// stragglerTime is how long to wait for messages that were routed to a queue just before it was unbound.
const stragglerTime = 200 * time.Millisecond

// settingsEvery is how often a job that empties its old queue checks whether it was edited again.
const settingsEvery = 250 * time.Millisecond

// A Job.Clean returns these errors while its queue still has messages to move. It is then repeated for as long as the node runs.
var (
	ErrEmptying = errors.New("its messages are being moved")
	ErrNotEmpty = errors.New("its messages cannot be moved now")
)

// Backlog describes the messages left in a queue that is being retired, that is, emptied and deleted.
type Backlog struct {
	Source *amqpclient.Channel
	Ready  int64
	got    []amqpclient.Delivery // messages already fetched on Source
}

// Retire empties a queue that gets no more messages, and deletes it. It calls move for as long as the queue has messages.
// If move returns false, the queue stays. The queue also stays, with ErrAwaitsCopy, while a mirror may still bring lost
// messages back.
func (c *Connection) Retire(name string, move func(Backlog) (more bool, err error)) error {
	for more := true; more; {
		q, err := c.Inspect(name)
		if err != nil {
			return err
		}
		if q.Consumers > 0 { // the consumer may hold unacknowledged messages
			return fmt.Errorf("queue '%s' is to be replaced, and still has a consumer", name)
		}
		left := Backlog{Ready: int64(q.Messages)}
		err = c.Do(func(in *amqpclient.Channel) (err error) {
			left.Source = in
			if left.Ready == 0 {
				if left.got, err = fetchStraggler(in, name); err != nil || left.got == nil {
					return err
				}
				left.Ready = 1
			}
			more, err = move(left)
			return err
		})
		if err != nil {
			return err
		}
		if left.Ready > 0 {
			continue
		}
		// The queue looked empty. Before the deletion, InspectComplete also makes sure that no mirror may bring messages back.
		if q, err = c.InspectComplete(name); err != nil {
			return err
		}
		if q.Messages == 0 {
			return c.DeleteQueue(name)
		}
	}
	return nil
}

// RetireAfterRecovery is a Retire that waits for the copies that may bring lost messages back.
func (c *Connection) RetireAfterRecovery(ctx context.Context, name string, p *Progress, move func(Backlog) (bool, error)) error {
	for {
		if err := c.Retire(name, move); !errors.Is(err, ErrAwaitsCopy) {
			return err
		}
		if _, err := c.AwaitCopies(ctx, name, p); err != nil {
			return err
		}
	}
}

// fetchStraggler fetches a message from a queue that was reported as empty, if it has one after all. Messages may still have been in flight to
// it, and RabbitMQ reports the length 0 for a quorum queue that is slow to answer.
func fetchStraggler(in *amqpclient.Channel, queue string) ([]amqpclient.Delivery, error) {
	time.Sleep(stragglerTime)
	d, ok, err := in.Get(queue)
	if ok {
		return []amqpclient.Delivery{d}, nil
	}
	if amqpclient.HasReplyCode(err, door.ResourceLocked) { // a quorum queue with a single active consumer allows no get
		return nil, nil
	}
	return nil, err
}

// Drain runs the flow until the backlog has been moved, or the queue has delivered nothing for a second. The consumer stays attached until
// its messages have reached the destination. Without a consumer, the queue could expire, or look empty to the job's next node, while this
// run holds the messages.
func (f *Flow) Drain(ctx context.Context, left Backlog) error {
	ready := left.Ready
	f.Prefetched, f.OwnQueue = left.got, true
	arrived := make(chan struct{})
	end, moved := sync.OnceFunc(func() { close(arrived) }), f.OnMoved
	// Closing Pause ends the run once the delivered messages have been moved. Idle ends it after a second without messages.
	f.Pause, f.Idle, f.Drained = arrived, time.Second, nil
	f.OnMoved = func(n int) {
		moved(n)
		ready -= int64(n)
		if ready <= 0 {
			end()
		}
	}
	return f.Run(ctx)
}

// RunWithWatcher runs work and watch concurrently. When either returns, the other's context is cancelled. An error from watch takes precedence.
func RunWithWatcher(ctx context.Context, watch, work func(context.Context) error) error {
	run, stop := context.WithCancel(ctx)
	defer stop()
	observed := make(chan error, 1)
	go func() {
		defer stop()
		observed <- watch(run)
	}()
	err := work(run)
	stop()
	return cmp.Or(<-observed, err)
}

// EmptyUntil runs move, the part of a Job.Clean that moves messages. It ends with ErrEmptying as soon as the job has been edited again,
// because the queue may then be in use again, or its messages may be unwanted.
func EmptyUntil(ctx context.Context, edited func() bool, move func(context.Context) error) error {
	err := RunWithWatcher(ctx, func(ctx context.Context) error {
		for retry.Sleep(ctx, settingsEvery) {
			if edited() {
				return ErrEmptying
			}
		}
		return nil
	}, move)
	if err == nil || errors.Is(err, ErrEmptying) {
		return err
	}
	return fmt.Errorf("%w: %v", ErrNotEmpty, err) // a refusal by the destination must not look like one by the source
}
