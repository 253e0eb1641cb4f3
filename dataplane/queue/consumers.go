package queue

import (
	"sort"

	"warren/dataplane/base/deque"
	"warren/dataplane/base/info"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// This file keeps a queue's consumers, and hands ready messages to them (dispatch). A consumer has room if every limit allows it another
// message: its prefetch; its credit, which the consumer's node returns as the client reads deliveries; its quota, if it is an AMQP 1.0 link
// whose client grants deliveries (Credited); and the free bytes of the link to its node.

// consumer is one basic.consume of one node.
type consumer struct {
	node *node
	args protocol.Consumer
	// unacked counts the consumer's outstanding messages, including those that this master lacks after a failover.
	unacked int
	// credit is how much more may be sent before its node grants more.
	credit protocol.Credit
	sent   uint64 // deliveries in its node's session
	group  *group
	queued bool // it is in its group's line of consumers with room
	gone   bool
	// stale is set from the beginning of a new session with the node until the node reports the consumer again.
	stale bool
	// idle is set in a queue with a single active consumer until this consumer's turn begins, and again when the consumer has to
	// make way for one with a higher priority.
	idle bool
	at   int // index in turns.waiting, unless the consumer is active
	// shovelNode is set only in a dummy that represents ended consumers of shovels and links, and is their node; see turns.formerConsumer.
	shovelNode *node

	overdrawn bool // it has an unread message that was sent although the memory budget for deliveries (Permits) was used up

	idleSince    clock.Even        // since when the consumer has held messages without settling one
	reached      clock.Even        // delivery time of the messages that the consumer is working on
	idleObserved bool              // idleSince was observed in this term, and is not just the time of attaching
	acks         traffic.RateMeter // the rate of the consumer's acknowledgements
}

// consumers holds all consumers of the queue, grouped by priority. In each group, the consumers that have room for a message wait in a line
// and are served round robin.
type consumers struct {
	count     int
	exclusive *consumer
	groups    []*group    // descending priority
	passed    []*consumer // consumers with room that dispatch had to skip
	busy      float64     // the share of the recent time in which no consumer had room
}

// group holds the consumers of one priority.
type group struct {
	priority int32
	members  int
	// line holds the consumers that had room when they joined it, the next one first. Each is checked again when it is
	// taken out.
	line deque.Deque[*consumer]
}

// sortedConsumers returns the consumers of a node in the order of their IDs.
func sortedConsumers(n *node) []*consumer {
	cs := make([]*consumer, 0, len(n.consumers))
	for _, c := range n.consumers {
		cs = append(cs, c)
	}
	sort.Slice(cs, func(i, j int) bool { return cs[i].args.ID < cs[j].args.ID })
	return cs
}

// consume adds a consumer, unless exclusive use forbids that. For a consumer that is known already, it takes the new
// prefetch and quota, and renews the credit if the session is new. call is the ID to answer, or 0 if no reply is
// wanted.
func (p *Process) consume(n *node, args *protocol.Consumer, call uint64) {
	if c := n.consumers[args.ID]; c != nil {
		if c.stale {
			c.stale, c.credit, c.sent = false, p.opt.ConsumerWindow(), 0
		}
		c.args.Prefetch, c.args.Quota = args.Prefetch, args.Quota
		if args.Rank != c.args.Rank { // the node knows an outdated place among the single active consumers (turns.go)
			c.sendTurn()
		}
		p.answerConsume(n, args.ID, call, 0)
		c.activate()
		return
	}
	if p.consumers.exclusive != nil || (args.Exclusive && p.consumers.count > 0) {
		p.answerConsume(n, args.ID, call, protocol.ErrExclusiveConsumer)
		return
	}
	c := &consumer{node: n, args: *args, credit: p.opt.ConsumerWindow(), idleSince: p.now, reached: p.now}
	n.consumers[args.ID] = c
	if p.opt.SingleActive {
		p.turns.join(c)
	}
	c.group = p.consumers.groupOf(args.Priority)
	c.group.members++
	p.consumers.count++
	if args.Exclusive {
		p.consumers.exclusive = c
	}
	// The queue has now had a consumer, so an auto-delete queue ends with its last one.
	p.lifetime.hadConsumer = true
	// Note since when the queue has had consumers, to tell regular ones from brief visitors. Shovels and links do not count.
	if v := &p.progress.consumerPresence; v.since == 0 && !isCarrier(args) {
		v.since = p.now
	}
	if p.opt.AutoDelete && !p.lifetime.hadConsumerReported {
		p.lifetime.hadConsumerReported = true
		p.outs = append(p.outs, Output{Kind: FirstConsumer})
	}
	p.answerConsume(n, args.ID, call, 0)
	c.activate()
}

// answerConsume tells a node how its consume has ended. Without a call to answer, only a refusal is reported, as a
// Cancelled.
func (p *Process) answerConsume(n *node, id, call uint64, code protocol.Code) {
	switch {
	case call != 0:
		p.reply(n, call, code, p.readyCount())
	case code != 0:
		n.send(&protocol.Cancelled{Header: n.head(), Consumer: id, Code: code})
	}
}

// dropConsumer ends a consumer. Its outstanding messages stay with its node, and their records still point to the
// consumer.
func (p *Process) dropConsumer(c *consumer) {
	c.gone = true
	delete(c.node.consumers, c.args.ID)
	p.consumers.count--
	if p.consumers.exclusive == c {
		p.consumers.exclusive = nil
	}
	c.group.members--
	if c.group.members == 0 {
		p.consumers.drop(c.group)
	} else {
		c.group.dropEnded()
	}
	if p.opt.SingleActive {
		p.turns.leave(c)
	}
	if p.consumers.count == 0 {
		p.noteUse()
	}
}

// dropEnded takes the consumers that have ended out of the line, once they are more than half of it. Deliveries do that
// too, but a group may get none for as long as consumers come and go.
func (g *group) dropEnded() {
	if g.line.Len() <= 2*g.members {
		return
	}
	for range g.line.Len() {
		if c := g.line.Pop(); !c.gone {
			g.line.Push(c)
		}
	}
}

// hasWillingTaker reports whether a message is likely to be taken soon: a get is due, or a consumer stands in a line.
func (p *Process) hasWillingTaker() bool {
	if p.set.Paused {
		return false
	}
	if p.hasServableGet() {
		return true
	}
	for _, g := range p.consumers.groups {
		if g.line.Len() > 0 {
			return true
		}
	}
	return false
}

// groupOf returns the group of a priority, and creates it in its place if there is none.
func (cs *consumers) groupOf(priority int32) *group {
	i := sort.Search(len(cs.groups), func(i int) bool { return cs.groups[i].priority <= priority })
	if i < len(cs.groups) && cs.groups[i].priority == priority {
		return cs.groups[i]
	}
	cs.groups = append(cs.groups, nil)
	copy(cs.groups[i+1:], cs.groups[i:])
	cs.groups[i] = &group{priority: priority}
	return cs.groups[i]
}

// drop removes a group that has lost its last member.
func (cs *consumers) drop(g *group) {
	for i := range cs.groups {
		if cs.groups[i] == g {
			cs.groups = append(cs.groups[:i], cs.groups[i+1:]...)
			return
		}
	}
}

// hasRoom reports whether the consumer may be given a message now: it is attached and has its turn, and its prefetch, quota, credit and
// link allow another. If only the link is full, that is noted, so that SetLinkRoom puts the consumer in line again.
func (c *consumer) hasRoom() bool {
	n := c.node
	attends := !c.gone && !c.stale && !c.idle && n.attached && !n.throttled && !n.paused
	withinPrefetch := c.args.Prefetch == 0 || c.unacked < int(c.args.Prefetch)
	// A Credited consumer gets at most Quota deliveries in a session.
	withinQuota := !c.args.Credited || c.sent < c.args.Quota
	if !attends || !withinPrefetch || !withinQuota {
		return false
	}
	if n.opt.checkReached("ConsumerCount", c.credit.Count <= 0) || n.opt.checkReached("ConsumerBytes", c.credit.Bytes <= 0) {
		return false
	}
	if n.room <= 0 {
		n.awaitsRoom = true
		return false
	}
	return true
}

// activate puts the consumer at the end of its group's line, if it has room and is not there yet.
func (c *consumer) activate() {
	if !c.queued && c.hasRoom() {
		c.queued = true
		c.group.line.Push(c)
	}
}

// next takes the next consumer with room out of the line of the highest priority that has one.
func (cs *consumers) next() *consumer {
	for _, g := range cs.groups {
		for g.line.Len() > 0 {
			c := g.line.Pop()
			c.queued = false
			if c.hasRoom() {
				return c
			}
		}
	}
	return nil
}

// grant adds the credit that a node has granted to its consumers. An item with zero credit takes all of the consumer's credit away instead.
func (p *Process) grant(n *node, m *protocol.CreditGrant) {
	for _, g := range m.Items {
		if c := n.consumers[g.Consumer]; c != nil && g.Count >= 0 && g.Bytes >= 0 {
			if g.Credit == (protocol.Credit{}) {
				c.credit = g.Credit
			}
			c.overdrawn = false
			c.credit.Count += g.Count
			c.credit.Bytes += g.Bytes
			c.activate()
		}
	}
}

// dispatch delivers ready messages to the consumers with room, by priority and in turn. A consumer that cannot take the
// next message, for lack of memory, is passed over until the next call.
// dispatch reports whether it stopped only because it has done enough for one Flush.
func (p *Process) dispatch() (more bool) {
	if p.turns.begin() {
		p.order.recallBehind() // messages that the previous active consumers requeued come first
	}
	passed := p.consumers.passed
	p.consumers.passed = nil
	for _, c := range passed {
		c.activate()
	}
	for budget := p.opt.FlushDeliveries; p.active() && !p.set.Paused; {
		c := p.consumers.next()
		if c == nil {
			break
		}
		if p.opt.checkReached("FlushDeliveries", budget == 0) {
			c.returnToFront()
			more = true
			break
		}
		// next sets t.waits if the next message cannot be read for this consumer now, and t.overdrawn if the message exceeds the memory
		// budget.
		t := recipient{node: c.node, unacked: c.unacked, overdrawn: c.overdrawn}
		e, ok := p.plain.next(&t)
		if t.waits {
			p.consumers.passed = append(p.consumers.passed, c)
			continue
		}
		if !ok {
			if p.set.Groups.Key == nil || p.readyCount() == 0 { // messages behind a blocked key are still a backlog
				p.progress.lastEmptyAt = p.now
			}
			c.returnToFront()
			break
		}
		c.overdrawn = t.overdrawn
		budget--
		p.deliver(c, &e)
		c.activate()
	}
	return more
}

// returnToFront puts a consumer back at the head of its line, because it was taken out and given nothing.
func (c *consumer) returnToFront() {
	c.queued = true
	c.group.line.PushFront(c)
}

// deliver appends a message for a consumer to the batch for the consumer's node, and charges the consumer's credit and the link's room. The
// message is outstanding afterwards, or is removed at the end of the Flush if it needs no acknowledgement.
func (p *Process) deliver(c *consumer, e *backingqueue.Entry) {
	n := c.node
	p.stats.countDelivery(c.args.NoAck, info.Delivered, info.DeliveredNoAck, e.Delivered)
	size := protocol.Size(&e.Message)
	n.sent.addDelivery(c.args.NoAck)
	c.sent++
	c.credit.Count--
	c.credit.Bytes -= size
	if n.deliver == nil || n.deliverIsFull() {
		n.deliver, n.deliverBytes, n.deliverRefs = &protocol.Deliver{Header: n.head()}, 0, n.deliverRefs[:0]
		n.deliver.Items = make([]protocol.DeliverItem, 0, n.deliverItems)
		p.outs = append(p.outs, Output{Kind: ToNode, Node: n.id, Message: n.deliver})
	}
	n.deliverBytes += size
	n.room -= size
	n.deliver.Items = append(n.deliver.Items, p.item(n, n.deliver, c.args.ID, e))
	n.deliverItems = len(n.deliver.Items)
	if c.args.NoAck {
		p.drops.add(e)
		return
	}
	c.unacked++
	if c.unacked == 1 {
		c.idleSince, c.reached, c.idleObserved = p.now, p.now, true
	}
	p.trackNewDelivery(n, c, e, isCarrier(&c.args))
}

// drops gathers the messages that this Flush delivers without acknowledgement. They are removed at its end.
type drops struct {
	ranges   []backingqueue.Range
	messages int
	bytes    int64 // total size of the bodies
}

func (d *drops) add(e *backingqueue.Entry) {
	d.ranges = addRange(d.ranges, e.Seq)
	d.messages++
	d.bytes += int64(len(e.Message.Body))
}

// trackNewDelivery records a message that is delivered now as outstanding at n, and counts the attempt. c is nil for a get. carried means
// that a shovel, a federation link or a migration worker takes the message, which counts as no attempt.
func (p *Process) trackNewDelivery(n *node, c *consumer, e *backingqueue.Entry, carried bool) {
	// A consumer that holds more than info.MaxAssumedInProgress messages probably starts on this one later, which matters for the statistics.
	p.hold(e.Seq, unacked{
		node: n, consumer: c, session: n.session, size: int64(len(e.Message.Body)), carried: carried,
		again: e.Delivered, since: p.now, behind: c != nil && c.unacked > info.MaxAssumedInProgress,
		expiryKnown: true, expiry: e.Message.Expiry,
	})
	p.attempts.noteDelivery(e, carried)
}

// item makes the element of d that delivers a message to a consumer, which is 0 for a get.
func (p *Process) item(n *node, d *protocol.Deliver, consumer uint64, e *backingqueue.Entry) protocol.DeliverItem {
	return protocol.DeliverItem{
		Consumer: consumer, Position: protocol.Position{Epoch: p.b.EpochOf(e.Seq), Seq: e.Seq},
		Origin: p.originIndex(n, d, e.Ref), Number: e.Number, Redelivered: e.Delivered, Message: p.attempts.counted(e),
	}
}

// originIndex returns the index, plus one, of the origin ref in d.Origins, and adds the origin if necessary. It returns
// 0 if the origin is unknown. Only the latest entries are searched, since an origin that is listed twice does no harm.
func (p *Process) originIndex(n *node, d *protocol.Deliver, ref uint64) uint32 {
	if ref == 0 || p.originTable == nil {
		return 0
	}
	for i := len(n.deliverRefs) - 1; i >= max(0, len(n.deliverRefs)-16); i-- {
		if n.deliverRefs[i] == ref {
			return uint32(i + 1)
		}
	}
	id, ok := p.originTable.OriginOf(ref)
	if !ok {
		return 0
	}
	d.Origins = append(d.Origins, id)
	n.deliverRefs = append(n.deliverRefs, ref)
	return uint32(len(d.Origins))
}
