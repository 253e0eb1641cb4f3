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

// stragglerTime is how long a queue that was unbound waits for the messages that were routed to it before.
const stragglerTime = 200 * time.Millisecond

// settingsEvery is how often the emptying of a job's earlier queue looks whether the job was edited again.
const settingsEvery = 250 * time.Millisecond

// These are from a Clean that has messages left to move. It is repeated for as long as the node runs.
var (
	ErrEmptying = errors.New("its messages are being moved")
	ErrNotEmpty = errors.New("its messages cannot be moved now")
)

// Backlog is what a queue that is retired still holds.
type Backlog struct {
	Source *amqpclient.Channel
	Ready  int64
	got    []amqpclient.Received // taken on Source already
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
		if q.Consumers > 0 { // it may hold messages
			return fmt.Errorf("queue '%s' is to be replaced, and still has a consumer", name)
		}
		left := Backlog{Ready: int64(q.Messages)}
		err = c.Do(func(in *amqpclient.Channel) (err error) {
			left.Source = in
			if left.Ready == 0 {
				if left.got, err = straggler(in, name); err != nil || left.got == nil {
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
		if q, err = c.InspectWhole(name); err != nil {
			return err
		}
		if q.Messages == 0 {
			return c.DeleteQueue(name)
		}
	}
	return nil
}

// RetireWhole is a Retire that waits for the copies that may bring lost messages back.
func (c *Connection) RetireWhole(ctx context.Context, name string, p *Progress, move func(Backlog) (bool, error)) error {
	for {
		if err := c.Retire(name, move); !errors.Is(err, ErrAwaitsCopy) {
			return err
		}
		if _, err := c.AwaitCopies(ctx, name, p); err != nil {
			return err
		}
	}
}

// straggler takes a message from a queue that was counted as empty, if it has one. Messages may still have been on their
// way to it, and RabbitMQ gives 0 as the length of a quorum queue that is slow to answer.
func straggler(in *amqpclient.Channel, queue string) ([]amqpclient.Received, error) {
	time.Sleep(stragglerTime)
	d, ok, err := in.Get(queue)
	if ok {
		return []amqpclient.Received{d}, nil
	}
	if amqpclient.Refused(err, door.ResourceLocked) { // a quorum queue with a single active consumer allows no get
		return nil, nil
	}
	return nil, err
}

// Empty runs the flow until the backlog has been moved, or the queue has delivered nothing for a second. The consumer stays
// until its messages have arrived: without it the queue could expire, or look empty to the next node, while this run holds
// them.
func (f *Flow) Empty(ctx context.Context, left Backlog) error {
	ready := left.Ready
	f.Got, f.OwnQueue = left.got, true
	arrived := make(chan struct{})
	end, moved := sync.OnceFunc(func() { close(arrived) }), f.Moved
	f.Pause, f.Idle, f.Drained = arrived, time.Second, nil
	f.Moved = func(n int) {
		moved(n)
		ready -= int64(n)
		if ready <= 0 {
			end()
		}
	}
	return f.Run(ctx)
}

// Beside runs work, and watch for as long as that lasts. If watch returns first, work is stopped, and watch's error counts.
func Beside(ctx context.Context, watch, work func(context.Context) error) error {
	run, stop := context.WithCancel(ctx)
	defer stop()
	watched := make(chan error, 1)
	go func() {
		defer stop()
		watched <- watch(run)
	}()
	err := work(run)
	stop()
	return cmp.Or(<-watched, err)
}

// EmptyUntil is the part of a Clean that moves messages. It ends with ErrEmptying as soon as the job has been edited
// again, because the queue may then be in use, or unwanted.
func EmptyUntil(ctx context.Context, edited func() bool, move func(context.Context) error) error {
	err := Beside(ctx, func(ctx context.Context) error {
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
