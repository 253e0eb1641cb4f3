package shovel

import (
	"context"
	"fmt"
	"time"

	"warren/dataplane/broker/bridge"
)

// A queue's length leaves out what its broker holds for a connection that has fallen silent, and AMQP offers no way to
// ask for that. So a shovel that is to move a queue's length counts for the last time only when the source must have
// given up the shovel's former connections.

// awaitReturns is called when a shovel that was interrupted has moved what it had counted.
func (s *shovel) awaitReturns(ctx context.Context, lost bridge.LostConnection) error {
	until := lost.ClosedBy(s.Source.URIs...).Add(drainedAfter)
	if s.cursor != nil || !time.Now().Before(until) { // a stream holds nothing for its readers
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
