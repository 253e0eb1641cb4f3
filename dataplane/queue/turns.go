package queue

import (
	"cmp"
	"slices"

	"warren/dataplane/base/minheap"
	"warren/dataplane/queue/protocol"
)

// In a queue with a single active consumer, the consumers take turns (mirroring.md, Single active consumers). Each consumer's node keeps
// the consumer's place in the order (protocol.ConsumerRank), and reports it when it attaches to a new master, so the order survives a
// failover. A consumer that becomes active stays idle, and is given nothing, while an earlier one holds messages. Otherwise two consumers
// would work at the same time, and messages that the earlier one requeues would be overtaken.

// turns knows which consumer of a queue with a single active consumer is active, and which ones are next.
type turns struct {
	*term
	logicalTimes   uint64      // the counter behind nextLogicalTime; kept across terms
	activeConsumer *consumer   // the active consumer; nil while the nodes attach
	waiting        []*consumer // a heap of the other consumers
	// former holds the consumers that are not active and may still hold messages. The active one waits for them.
	former []*consumer
}

// nextLogicalTime returns a new LogicalTime, which is later than all that any master of the queue has made before.
func (t *turns) nextLogicalTime() protocol.LogicalTime {
	t.logicalTimes++
	return protocol.LogicalTime{Epoch: t.epoch, Count: t.logicalTimes}
}

// sendTurn sends the consumer's place to its node, which keeps it for the next master.
func (c *consumer) sendTurn() {
	c.node.send(&protocol.Reply{Header: c.node.head(), Consumer: c.args.ID, Rank: c.args.Rank})
}

// join adds a consumer behind the others, or in the place that it had under the last master.
func (t *turns) join(c *consumer) {
	if c.args.Rank.Registered == (protocol.LogicalTime{}) {
		c.args.Rank.Registered = t.nextLogicalTime()
		c.sendTurn()
	}
	c.idle = true // it gets no deliveries until begin
	byTurn.Push(&t.waiting, c)
	t.activateNextIfNone()
}

// leave takes out a consumer that has ended. If it was the active one, the next becomes active, and waits for the
// messages that it still holds.
func (t *turns) leave(c *consumer) {
	if c.unacked > 0 {
		t.former = append(t.former, c)
	}
	if t.activeConsumer != c {
		byTurn.Remove(&t.waiting, c.at)
		return
	}
	t.activeConsumer = nil
	t.activateNextIfNone()
}

// activateNextIfNone makes the first waiting consumer active if none is. While the nodes attach, the active one may be yet to
// come.
func (t *turns) activateNextIfNone() {
	if t.activeConsumer == nil && len(t.waiting) > 0 && t.state == serving {
		t.makeActive(t.waiting[0])
	}
}

// makeActive makes a waiting consumer the active one, and tells its node. The consumer stays idle until begin.
func (t *turns) makeActive(c *consumer) {
	byTurn.Remove(&t.waiting, c.at)
	t.activeConsumer = c
	c.args.Rank.Activated = t.nextLogicalTime()
	c.sendTurn()
}

// resume finds the active consumer once all nodes have attached: the one that holds messages, or else the one that
// was made active last.
func (t *turns) resume() {
	if len(t.waiting) == 0 {
		return
	}
	last := slices.MaxFunc(t.waiting, func(a, b *consumer) int {
		return cmp.Or(cmp.Compare(min(a.unacked, 1), min(b.unacked, 1)), a.args.Rank.Activated.Compare(b.args.Rank.Activated))
	})
	t.makeActive(last) // on a tie MaxFunc returns the first, whose turn is next
}

// holder returns the consumer to which an outstanding message is charged when the node n reports it while attaching. c is nil if the
// message's consumer has ended, and a dummy is returned then. carried says that n has given the message to a shovel or federation link. Any
// holder but the active consumer is added to former, so that the active one waits for it. That includes a waiting consumer: the master may
// have cancelled an active consumer while the link lost the answer, and the node then reports that consumer again with its messages.
func (t *turns) holder(c *consumer, n *node, carried bool) *consumer {
	if c == nil && carried {
		return t.formerConsumer(n)
	}
	if c == nil {
		return t.formerConsumer(nil)
	}
	if c != t.activeConsumer && !slices.Contains(t.former, c) {
		t.former = append(t.former, c)
	}
	return c
}

// formerConsumer returns a dummy consumer without a node, which represents consumers that have ended and still hold messages. shovelNode
// is their node if they belong to a shovel or federation link, and otherwise nil.
func (t *turns) formerConsumer(shovelNode *node) *consumer {
	if n := len(t.former); n == 0 || t.former[n-1].node != nil || t.former[n-1].shovelNode != shovelNode {
		t.former = append(t.former, &consumer{gone: true, shovelNode: shovelNode})
	}
	return t.former[len(t.former)-1]
}

// outranked reports whether the active consumer has to make way for a waiting consumer with a higher priority. A consumer whose node
// is not attached could take no messages, and so replaces nobody.
func (t *turns) outranked() bool {
	if !t.set.PriorityTakesOver || t.activeConsumer == nil || len(t.waiting) == 0 {
		return false
	}
	next := t.waiting[0]
	// A consumer is stale from the beginning of a new session with its node until the node reports the consumer again.
	return next.args.Priority > t.activeConsumer.args.Priority && next.node.attached && !next.stale
}

// stepDown stops the deliveries to the active consumer. Once that consumer holds no messages, it waits in its old place again, and the
// first waiting consumer becomes active. stepDown reports whether that has happened.
func (t *turns) stepDown() bool {
	c := t.activeConsumer
	c.idle = true
	if c.unacked > 0 {
		return false
	}
	c.args.Rank.Activated = protocol.LogicalTime{}
	c.sendTurn()
	byTurn.Push(&t.waiting, c)
	t.makeActive(t.waiting[0])
	return true
}

// begin lets the active consumer have deliveries once its predecessors hold nothing. It reports whether that has
// happened in this call.
func (t *turns) begin() (began bool) {
	if t.outranked() && !t.stepDown() {
		return false
	}
	if t.activeConsumer == nil || !t.activeConsumer.idle {
		return false
	}
	t.former = slices.DeleteFunc(t.former, func(c *consumer) bool { return c.unacked == 0 || c == t.activeConsumer })
	if slices.ContainsFunc(t.former, func(c *consumer) bool { return !t.activeConsumer.replacesCarrier(c) }) {
		return false
	}
	t.activeConsumer.idle = false
	t.activeConsumer.activate()
	return true
}

// replacesCarrier reports whether c is the consumer with which a shovel or federation link has replaced former. A shovel replaces its consumer to
// get the messages behind those that it cannot route, so c must not wait for the unroutable ones. If former is a dummy, only the nodes are
// compared.
func (c *consumer) replacesCarrier(former *consumer) bool {
	sameChannel := former.node == c.node && former.args.Connection == c.args.Connection && former.args.Channel == c.args.Channel
	return isCarrier(&c.args) && (sameChannel || former.shovelNode == c.node)
}

// byTurn orders the heap of the consumers that are not active. On top is the consumer that has waited longest among those of the
// highest priority.
var byTurn = minheap.Order[*consumer]{
	Less: func(a, b *consumer) bool {
		return cmp.Or(cmp.Compare(b.args.Priority, a.args.Priority), a.args.Rank.Registered.Compare(b.args.Rank.Registered)) < 0
	},
	OnMove: func(c *consumer, index int) { c.at = index },
}
