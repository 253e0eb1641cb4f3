package history

import (
	"maps"
	"sync"

	"warren/metadata/state"
)

// Counter names something that is counted, and why it happened if there are several reasons.
type Counter struct {
	Name   string `msgpack:"name"`
	Reason string `msgpack:"reason"`
}

// Counters of what happens to the queues whose masters are on a node.
var (
	promotedFailure    = Counter{"promotions", "failure"}  // the last master's node failed
	promotedShutdown   = Counter{"promotions", "shutdown"} // the last master's node was stopped
	promotedRequest    = Counter{"promotions", "request"}  // moved, recovered or promoted although no node went down
	lossyPromotion     = Counter{"lossy_promotions", ""}
	droppedSlow        = Counter{"mirrors_dropped", "slow"}
	droppedNodeDown    = Counter{"mirrors_dropped", "node_down"}
	droppedPolicy      = Counter{"mirrors_dropped", "policy"}
	mirrorSynchronised = Counter{"mirrors_synchronised", ""}
	// MessagesLost counts messages that are known to be lost.
	MessagesLost = Counter{"messages_lost", ""}
)

// Counters holds a node's counters of promotions, dropped mirrors and losses, for monitoring. Its methods may be called from any goroutine.
type Counters struct {
	mu     sync.Mutex
	counts map[Counter]uint64
}

// NewCounters makes a Counters with all counters at zero, so that monitoring sees the first event as an increase.
func NewCounters() *Counters {
	t := &Counters{counts: map[Counter]uint64{}}
	for _, c := range []Counter{
		promotedFailure, promotedShutdown, promotedRequest, lossyPromotion, droppedSlow, droppedNodeDown, droppedPolicy, mirrorSynchronised, MessagesLost,
	} {
		t.counts[c] = 0
	}
	return t
}

// Add adds to a counter.
func (t *Counters) Add(c Counter, n uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[c] += n
}

// Read returns all counts.
func (t *Counters) Read() map[Counter]uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.counts)
}

// Apply counts the events in the changes of one command, for the queues whose masters are on node afterwards.
func (t *Counters) Apply(node string, changes []state.Change) {
	down := map[string]state.NodeStatus{}
	for _, c := range changes {
		if c.Kind == state.NodeChanged && !c.Node.Status.Up() {
			down[c.Node.Name] = c.Node.Status
		}
	}
	for _, c := range changes {
		if c.Kind == state.QueueChanged && c.OldQueue != nil && c.Queue.Master == node && c.Queue.Status == state.QueueRunning {
			t.queue(c.OldQueue, c.Queue, down)
		}
	}
}

// queue counts the promotion and the changes of mirrors in one change of a queue. down has the nodes that went down or stopped in the same
// command.
func (t *Counters) queue(old, now *state.Queue, down map[string]state.NodeStatus) {
	if old.Master != now.Master || old.Status != now.Status {
		switch down[old.Master] {
		case state.NodeDown:
			t.Add(promotedFailure, 1)
		case state.NodeStopped:
			t.Add(promotedShutdown, 1)
		default:
			t.Add(promotedRequest, 1)
		}
	}
	if now.LastLossEpoch > old.LastLossEpoch {
		t.Add(lossyPromotion, 1)
	}
	for _, was := range old.Members {
		m, kept := now.Member(was.Node)
		_, gone := down[was.Node]
		switch {
		case was.State != state.MemberUp || (was.Node == old.Master && old.Status == state.QueueRunning): // not a mirror that was up
		case gone:
			t.Add(droppedNodeDown, 1)
		case !kept:
			t.Add(droppedPolicy, 1)
		case m.State != state.MemberUp:
			t.Add(droppedSlow, 1)
		case m.Synchronised && !was.Synchronised && m.Node != now.Master:
			t.Add(mirrorSynchronised, 1)
		}
	}
}
