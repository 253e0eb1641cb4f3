package queue

import (
	"sort"

	"warren/dataplane/backingqueue"
	"warren/dataplane/info"
	"warren/dataplane/queue/deque"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/traffic"
	"warren/metadata/clock"
)

// consumer is one basic.consume of one node.
type consumer struct {
	node    *node
	args    protocol.Consumer
	unacked int
	credit  protocol.Credit
	sent    uint64 // deliveries in its node's session
	group   *group
	queued  bool // in its group's line
	gone    bool
	stale   bool // not named in the node's newest session so far
	idle    bool // of a queue with a single active consumer: its turn has not begun
	at      int  // in turns.waiting, unless it is active

	overdrawn bool // see taker

	quiet   clock.Even // since when it has held messages without settling one
	reached clock.Even // see info.Holder
	watched bool       // it has become quiet in this term
	acks    traffic.Pace
}

// consumers are all consumers of the queue, those with room in line per priority.
type consumers struct {
	count     int
	exclusive *consumer
	groups    []*group    // descending priority
	passed    []*consumer // they have room, but the next message could not go to them
	busy      float64     // the share of the recent time in which none had room
}

type group struct {
	priority int32
	members  int
	line     deque.Deque[*consumer] // who has room, next first; checked when taken out
}

func sortedConsumers(n *node) []*consumer {
	cs := make([]*consumer, 0, len(n.consumers))
	for _, c := range n.consumers {
		cs = append(cs, c)
	}
	sort.Slice(cs, func(i, j int) bool { return cs[i].args.ID < cs[j].args.ID })
	return cs
}

// consume adds a consumer, takes over one of the node's former session, or changes the prefetch of one; call is 0 if no
// reply is wanted.
func (p *Process) consume(n *node, args *protocol.Consumer, call uint64) {
	if c := n.consumers[args.ID]; c != nil {
		if c.stale {
			c.stale, c.credit, c.sent = false, p.opt.ConsumerWindow(), 0
		}
		c.args.Prefetch, c.args.Quota = args.Prefetch, args.Quota
		if args.Turn != c.args.Turn { // what told the node may have been lost with a link
			c.tellTurn()
		}
		p.consumed(n, args.ID, call, 0)
		c.activate()
		return
	}
	if p.consumers.exclusive != nil || (args.Exclusive && p.consumers.count > 0) {
		p.consumed(n, args.ID, call, protocol.ErrExclusiveConsumer)
		return
	}
	c := &consumer{node: n, args: *args, credit: p.opt.ConsumerWindow(), quiet: p.now, reached: p.now}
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
	p.life.had = true
	if v := &p.progress.visits; v.since == 0 && !carries(args) {
		v.since = p.now
	}
	if p.opt.AutoDelete && !p.life.toldHad {
		p.life.toldHad = true
		p.outs = append(p.outs, Output{Kind: FirstConsumer})
	}
	p.consumed(n, args.ID, call, 0)
	c.activate()
}

func (p *Process) consumed(n *node, id, call uint64, code protocol.Code) {
	switch {
	case call != 0:
		p.reply(n, call, code, p.readyCount())
	case code != 0:
		n.send(&protocol.Cancelled{Header: n.head(), Consumer: id, Code: code})
	}
}

// dropConsumer ends a consumer; what it has outstanding stays with its node, and still names the consumer, which has no
// room any more.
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
		p.used()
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

// someRoom tells whether a consumer seems to have room.
func (p *Process) someRoom() bool {
	if p.set.Paused {
		return false
	}
	if p.someGet() {
		return true
	}
	for _, g := range p.consumers.groups {
		if g.line.Len() > 0 {
			return true
		}
	}
	return false
}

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

func (cs *consumers) drop(g *group) {
	for i := range cs.groups {
		if cs.groups[i] == g {
			cs.groups = append(cs.groups[:i], cs.groups[i+1:]...)
			return
		}
	}
}

func (c *consumer) hasRoom() bool {
	n := c.node
	attends := !c.gone && !c.stale && !c.idle && n.attached && !n.throttled
	withinPrefetch := c.args.Prefetch == 0 || c.unacked < int(c.args.Prefetch)
	withinQuota := !c.args.Credited || c.sent < c.args.Quota
	if !attends || !withinPrefetch || !withinQuota {
		return false
	}
	if n.opt.hit("ConsumerCount", c.credit.Count <= 0) || n.opt.hit("ConsumerBytes", c.credit.Bytes <= 0) {
		return false
	}
	if n.room <= 0 {
		n.crowded = true
		return false
	}
	return true
}

// activate puts c at the end of the line if it has room.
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

// dispatch delivers what is ready to the consumers in turn. It reports whether it stopped only because
// it did enough for one Flush.
func (p *Process) dispatch() (more bool) {
	if p.turns.begin() {
		p.ready.recallBehind() // what its predecessors gave back comes first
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
		if p.opt.hit("FlushDeliveries", budget == 0) {
			c.unget()
			more = true
			break
		}
		if !p.fits(c.node) {
			p.consumers.passed = append(p.consumers.passed, c)
			continue
		}
		t := taker{node: c.node, unacked: c.unacked, overdrawn: c.overdrawn}
		e, ok := p.plain.next(&t)
		if t.waits {
			p.consumers.passed = append(p.consumers.passed, c)
			continue
		}
		if !ok {
			p.progress.dry = p.now
			c.unget()
			break
		}
		c.overdrawn = t.overdrawn
		budget--
		p.deliver(c, &e)
		c.activate()
	}
	return more
}

// unget puts c back at the head of its line: it was not its fault.
func (c *consumer) unget() {
	c.queued = true
	c.group.line.Unpop(c)
}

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
		c.quiet, c.reached, c.watched = p.now, p.now, true
	}
	p.give(n, c, e, carries(&c.args))
}

// drops are messages that are acknowledged as soon as they leave.
type drops struct {
	ranges   []backingqueue.Range
	messages int
	bytes    int64 // bodies
}

func (d *drops) add(e *backingqueue.Entry) {
	d.ranges = addRange(d.ranges, e.Seq)
	d.messages++
	d.bytes += int64(len(e.Message.Body))
}

// give notes that n has the message.
func (p *Process) give(n *node, c *consumer, e *backingqueue.Entry, carried bool) {
	p.hold(e.Seq, unacked{
		node: n, consumer: c, session: n.session, size: int64(len(e.Message.Body)), carried: carried,
		again: e.Delivered, since: p.now, behind: c != nil && c.unacked > info.Hoard,
		dated: true, expiry: e.Message.Expiry,
	})
	p.attempts.give(e, carried)
}

func (p *Process) item(n *node, d *protocol.Deliver, consumer uint64, e *backingqueue.Entry) protocol.DeliverItem {
	return protocol.DeliverItem{
		Consumer: consumer, Position: protocol.Position{Epoch: p.b.EpochOf(e.Seq), Seq: e.Seq},
		Origin: p.originIndex(n, d, e.Ref), Number: e.Number, Redelivered: e.Delivered, Message: p.attempts.counted(e),
	}
}

// originIndex names the origin ref in d. It looks a few entries back only; one that is named twice does no harm.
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
