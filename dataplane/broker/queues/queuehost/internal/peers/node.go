package peers

import (
	"context"
	"log/slog"
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/link"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// Links is the part of link.Transport that the measurements use.
type Links interface {
	link.Caller
	Send(node string, kind link.FrameKind, parts ...[]byte) error
	Traffic() (sent, received uint64)
	Received(node string) uint64
	RoundTrip(node string) time.Duration
	Timeout(work time.Duration) time.Duration
}

// Node is what the measurements need of the node on which they run.
type Node struct {
	Name  string
	Log   *slog.Logger
	Links Links
	// Uptime is the clock of all measurements, and is never 0.
	Uptime func() time.Duration
	// Go runs f in the background, with a context that ends with the node's incarnation.
	Go func(f func(context.Context))
	// DiskWork returns what the node's store has written so far.
	DiskWork func() mastership.DiskStats
	// Record returns the metadata of a node, or nil if the cluster has no such node.
	Record func(node string) *state.Node
	// NodesUp returns the nodes that are up.
	NodesUp func() []protocol.NodeID
	// Prioritise gives priority to this node's copies of queues for which another node's clients wait.
	Prioritise func(queues []uint64)
	// HasLossyLinks is the failure detector's verdict that a node's links lose packets.
	HasLossyLinks func(node string) bool
}

func (n *Node) zoneOf(node string) string {
	if record := n.Record(node); record != nil {
		return record.Zone
	}
	return ""
}
