package shovel

import (
	"context"
	"fmt"
	"time"

	"warren/metadata/parameter"
)

// A queue's length leaves out what its broker holds for a connection that has fallen silent, and AMQP offers no way to
// ask for that. So a shovel that is to move a queue's length counts for the last time only when the source must have
// given up the shovel's former connections.

// missedHeartbeats is after how many intervals of silence RabbitMQ and Warren have closed a connection.
const missedHeartbeats = 3

// lostConnection is the last connection to the source that may have ended unnoticed by it.
type lostConnection struct {
	at    time.Time
	doubt time.Duration // for how long after that another node may have used it
}

// givenUp is when a source has taken back what the connection held.
func (l lostConnection) givenUp(source []parameter.URI) time.Time {
	var longest time.Duration
	for _, u := range source {
		if u.Local { // a node that is declared down loses its deliveries at once
			continue
		}
		timeout := drainedAfterFailure
		if o := u.Options(); o.Heartbeat > 0 {
			timeout = missedHeartbeats * o.Heartbeat
		}
		longest = max(longest, l.doubt+timeout)
	}
	return l.at.Add(longest + drainedAfter)
}

// awaitReturns is called when a shovel that was interrupted has moved what it had counted.
func (s *shovel) awaitReturns(ctx context.Context, lost lostConnection) error {
	until := lost.givenUp(s.Source.URIs)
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
