// Package nodetest puts a node's real routes and proxies in front of the metadata and the queues of package brokertest. It serves the
// tests of parts that publish and consume. It is a package of its own because the tests of the proxies import brokertest.
package nodetest

import (
	"context"
	"log/slog"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// Node is the first incarnation of the node brokertest.Self.
type Node struct {
	Self    protocol.NodeID
	Queues  *brokertest.Queues
	Proxies *queueproxy.Table
	Routes  *routing.Table
}

// New returns a node whose routes and proxies follow meta. The proxies start their goroutines with start, and end them when ctx ends.
func New(ctx context.Context, meta *brokertest.Metadata, start func(func())) *Node {
	n := &Node{Self: protocol.NodeID{Name: brokertest.Self, Incarnation: 1}, Routes: routing.New(slog.New(slog.DiscardHandler))}
	n.Queues = brokertest.NewQueues(meta, func(from protocol.NodeID, id backingqueue.ID, m protocol.Message) {
		n.Proxies.Receive(from, id, m)
	})
	n.Proxies = queueproxy.New(ctx, queueproxy.Config{Self: n.Self, Node: n.Queues, Go: start})
	meta.View(n.Routes.Reload)
	meta.Follow(n.apply)
	return n
}

func (n *Node) apply(_ uint64, changes []state.Change) {
	for _, c := range changes {
		n.Routes.Apply(c)
		switch c.Kind {
		case state.QueueCreated, state.QueueChanged:
			n.Proxies.QueueChanged(c.Queue)
		case state.QueueDeleted:
			n.Proxies.QueueDeleted(backingqueue.ID(c.OldQueue.ID))
		}
	}
}
