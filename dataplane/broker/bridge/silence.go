package bridge

import (
	"cmp"
	"time"

	"warren/metadata/parameter"
)

const (
	// missedHeartbeats is the number of silent heartbeat intervals after which RabbitMQ and Warren have certainly closed a connection.
	missedHeartbeats = 3
	// withoutHeartbeat is the assumed time after which a broker notices the loss of a connection that has no heartbeats.
	withoutHeartbeat = 2 * time.Minute
)

// LostConnection is a connection to a source broker that was lost at the time At, possibly without the source noticing. Until it notices,
// the source holds the connection's unacknowledged messages. The queue's length does not include them, and later messages would overtake
// them.
type LostConnection struct {
	At time.Time
	// Grace is how long after At a node that was declared down may still have used the connection.
	Grace time.Duration
}

// ClosedBy returns the time by which a source at any of these addresses has requeued the connection's messages.
func (l LostConnection) ClosedBy(source ...parameter.URI) time.Time {
	var longest time.Duration
	for _, u := range source {
		if !u.IsLocal { // a node that is declared down loses its deliveries at once
			longest = max(longest, l.Grace+cmp.Or(missedHeartbeats*max(u.Options().Heartbeat, 0), withoutHeartbeat))
		}
	}
	return l.At.Add(longest)
}
