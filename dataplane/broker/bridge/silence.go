package bridge

import (
	"cmp"
	"time"

	"warren/metadata/parameter"
)

const (
	// missedHeartbeats is after how many intervals of silence RabbitMQ and Warren have closed a connection.
	missedHeartbeats = 3
	// withoutHeartbeat stands in for a broker's timeout of a connection that has no heartbeats.
	withoutHeartbeat = 2 * time.Minute
)

// LostConnection is a connection to a source that may have ended unnoticed by it. The source holds its unacknowledged
// messages until it notices: no length includes them, and later messages would overtake them.
type LostConnection struct {
	At time.Time
	// Grace is for how long after that a node that was declared down may still have used it.
	Grace time.Duration
}

// ClosedBy is when a source at any of these addresses has taken back what the connection held.
func (l LostConnection) ClosedBy(source ...parameter.URI) time.Time {
	var longest time.Duration
	for _, u := range source {
		if !u.Local { // a node that is declared down loses its deliveries at once
			longest = max(longest, l.Grace+cmp.Or(missedHeartbeats*max(u.Options().Heartbeat, 0), withoutHeartbeat))
		}
	}
	return l.At.Add(longest)
}
