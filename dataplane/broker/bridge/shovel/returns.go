package shovel

import (
	"context"
	"fmt"
	"time"

	"warren/dataplane/broker/bridge"
)

// A queue's length leaves out the unacknowledged messages of a connection that has fallen silent, and AMQP offers no way to ask for them. A
// shovel with src-delete-after = queue-length therefore counts the queue for the last time only when the source must have closed the
// shovel's former connections.

// awaitRequeues waits until the source must have requeued the messages of a lost connection. It is called when a shovel that was interrupted
// has moved all the messages that it had counted.
func (s *shovel) awaitRequeues(ctx context.Context, lost bridge.LostConnection) error {
	until := lost.ClosedBy(s.Source.URIs...).Add(drainedAfter)
	if s.cursor != nil || !time.Now().Before(until) { // a stream requeues nothing
		return nil
	}
	s.progress.Refused(fmt.Errorf("the source may hold messages for a lost connection until %s", until.UTC().Format(time.RFC3339)))
	select {
	case <-time.After(time.Until(until)):
		s.progress.Refused(nil)
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
