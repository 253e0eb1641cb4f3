package shovel

import (
	"context"
	"fmt"
	"sync"

	"warren/dataplane/broker/bridge"
	"warren/metadata/base/retry"
)

// retirements tracks the background tasks that empty a shovel's earlier buffers with unroutable messages, while the shovel goes on with its
// present buffer. A buffer is the queue that the shovel binds to its source exchange. To retire a buffer is to empty and delete it.
type retirements struct {
	running sync.WaitGroup
	fail    context.CancelCauseFunc // ends the shovel's attempt
}

// retireEarlier retires the queues that the buffer b has replaced. That can last for as long as the destination refuses messages, so
// meanwhile it keeps b bound, and keeps the waiting queues from expiring.
func (s *shovel) retireEarlier(ctx context.Context, b buffer, background *retirements) error {
	for i, name := range b.earlier {
		waiting := append([]string{b.name}, b.earlier[i+1:]...)
		keep := func(ctx context.Context) error {
			again := s.rebinder()
			defer again.Close()
			for {
				if !retry.Sleep(ctx, siteEvery) {
					return nil
				}
				again.Renew(ctx, waiting)
				s.keepBound(ctx, b, again)
			}
		}
		err := bridge.RunWithWatcher(ctx, keep, func(waiting context.Context) error {
			// A shovel that ends after the queue's initial length (WholeQueue) or after a number of messages, or that keeps no unroutable
			// messages, retires its buffers one after the other.
			if s.WholeQueue || s.countsMessages() || s.unroutablePolicy() != bridge.KeepUnroutable {
				return s.retire(waiting, b, name)
			}
			return s.retireUntilKept(ctx, b, name, background)
		})
		if err != nil || s.count.reached() {
			return err
		}
	}
	return nil
}

// retireUntilKept is retire for a shovel without a count. It returns early if the earlier buffer has an unroutable message, so that
// this message does not hold up the newer buffers. The retirement then goes on in the background, with its own connection to the destination.
func (s *shovel) retireUntilKept(ctx context.Context, b buffer, name string, background *retirements) error {
	proceed := make(chan struct{})
	own := *s
	own.to, own.sender, own.sizes, own.position = nil, nil, &bridge.SizeEstimator{}, &position{}
	own.kept = sync.OnceFunc(func() { close(proceed) }) // called when the run begins to keep an unroutable message
	background.running.Go(func() {
		defer own.kept()
		defer own.closeDestination()
		if err := own.retire(ctx, b, name); err != nil {
			background.fail(err)
		}
	})
	<-proceed
	return ctx.Err()
}

// retire moves the messages of one of a buffer's predecessors, and deletes that queue. If that is the queue which the shovel has taken over
// (b.claimed, named after the cluster without a tag), retire also deletes the marker of the take-over.
func (s *shovel) retire(ctx context.Context, b buffer, name string) error {
	err := s.from.RetireAfterRecovery(ctx, name, s.progress, s.backlogMover(ctx, name))
	if err == nil && name == b.claimed && !s.count.reached() { // a shovel that has reached its count may have left messages there
		s.from.EndTakeover(b.name)
	}
	return err
}

// backlogMover returns the function that moves the backlog of an earlier buffer.
func (s *shovel) backlogMover(ctx context.Context, name string) func(bridge.Backlog) (bool, error) {
	return func(left bridge.Backlog) (more bool, err error) {
		s.progress.Warn("shovel empties a queue that it has replaced", fmt.Errorf("queue '%s' has %d messages", name, left.Ready))
		flow := s.flow(ctx, left.Source, name)
		if !s.count.known { // the number to move has not been taken from the queue's length yet, so there is no limit
			flow.Count = -1
		}
		err = flow.Drain(ctx, left)
		return !s.count.reached(), err
	}
}
