package broker

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/link"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// callAwaited asks a node whether any of its clients is waiting for the master of a queue. An unused queue (x-expires) must not expire
// while one is.
const callAwaited = "queue.awaited"

// awaitedTimeout is how long a node has to answer that call, in addition to the round trip.
const awaitedTimeout = 2 * time.Second

// DeleteUnused implements queuehost.Clients. It deletes a queue that has been unused for its x-expires. It returns queuehost.ErrNotDeleted if the
// queue is protected from deletion, is in use again, may be awaited by a client, or was undeleted and still has messages.
func (c queueClients) DeleteUnused(ctx context.Context, q *state.Queue) error {
	spared := c.inc.node.detector.Time() < q.SparedUntil && c.inc.node.countMessages(ctx, []*state.Queue{q}).MayReturn()
	if q.Protected || spared || c.inc.node.mayBeAwaited(ctx, q) {
		return queuehost.ErrNotDeleted
	}
	messages, err := c.inc.sessions.DeleteExpired(ctx, q)
	if errors.Is(err, protocol.ErrInUse) {
		return queuehost.ErrNotDeleted
	}
	if err == nil && messages > 0 {
		c.inc.node.Traffic.Deaths.ExpireWithQueue(messages)
	}
	return err
}

// mayBeAwaited reports whether a declaration, a get or a consumer may be on its way to a master on this node. A queue is not unused while
// the cluster keeps its client waiting. So the result is also true if a node is up and does not answer.
func (n *Node) mayBeAwaited(ctx context.Context, q *state.Queue) bool {
	var others []string
	n.meta.View(func(s *state.State) {
		for _, o := range s.Nodes() {
			if o.Status.Up() && !o.Witness && o.Name != n.cfg.Node {
				others = append(others, o.Name)
			}
		}
	})
	ctx, cancel := context.WithTimeout(ctx, n.links.Timeout(awaitedTimeout))
	defer cancel()
	calls, ctx := errgroup.WithContext(ctx)
	for _, node := range others {
		calls.Go(func() error {
			awaited, err := link.Ask[bool](ctx, n.links, node, callAwaited, q.ID)
			if awaited {
				return queuehost.ErrNotDeleted
			}
			return err
		})
	}
	return calls.Wait() != nil
}

// awaited answers callAwaited.
func (n *Node) awaited(_ context.Context, id uint64) (bool, error) {
	inc := n.current.Load()
	return inc != nil && inc.proxies.HasWaitingCall(backingqueue.ID(id)), nil
}
