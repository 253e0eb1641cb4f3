package shovel

import (
	"context"
	"errors"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/stream"
)

// A queue's length leaves out the messages that its disks have lost, although another copy of the queue may bring them back. A shovel with
// src-delete-after = queue-length (WholeQueue) therefore ends only when no such copy is left.

// awaitsCopies reports whether the shovel waits for such copies. It does unless its consumer argument x-stream-await-copies is false; an
// absent argument counts as true.
func (s *shovel) awaitsCopies() bool {
	return s.WholeQueue && s.ConsumerArgs[stream.AwaitCopies] != false
}

// noteAwaitedCopies records whether the queue awaits lost messages from another copy. It is called before the queue is counted.
func (s *shovel) noteAwaitedCopies(queue string) error {
	if !s.awaitsCopies() {
		return nil
	}
	// InspectComplete returns ErrAwaitsCopy while a mirror may still bring lost messages back. A missing queue is no error.
	_, err := s.from.InspectComplete(queue)
	switch {
	case errors.Is(err, bridge.ErrAwaitsCopy):
		s.count.awaitedCopies = true
	case !amqpclient.IsNotFound(err): // the shovel may be about to declare it
		return err
	}
	return nil
}

// awaitMissingMessages waits until no other copy can bring lost messages back. It is called when the shovel has moved all the messages that it had
// counted.
func (s *shovel) awaitMissingMessages(ctx context.Context, queue string) error {
	if !s.awaitsCopies() {
		return nil
	}
	waited, err := s.from.AwaitCopies(ctx, queue, s.progress)
	s.count.awaitedCopies = s.count.awaitedCopies || waited
	if amqpclient.IsNotFound(err) && !s.count.awaitedCopies { // an auto-delete queue has gone with the consumer
		return nil
	}
	return s.wrapSourceError(err)
}
