package queue

import (
	"cmp"
	"math"
	"slices"

	"warren/dataplane/base/info/traffic"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// Options are the properties of a queue that stay the same for a whole term (see Process.Alter), and the services that its Process uses.
type Options struct {
	Limits
	// With AutoDelete the process outputs LastConsumerGone when its last consumer leaves. HadConsumers says that the
	// metadata remember an earlier consumer, so that the queue is deleted even if its only consumer died with the old
	// master.
	AutoDelete   bool
	HadConsumers bool
	// Priorities is the number of levels of a priority queue, x-max-priority plus one. It is 0 for other queues.
	Priorities int
	// SingleActive delivers to only one consumer at a time (x-single-active-consumer).
	SingleActive bool
	// Delays is not nil if the queue holds the waiting messages of a delayed-message exchange (delay.go).
	Delays Delays
	// Keys is not nil if the queue is a key-value table (table.go).
	Keys KeyDecoder
	// Copies tells the master about the other copies. Purges records purges for the copies that are away. Permits is the node's
	// memory budget for deliveries. Each may be nil.
	Copies  Copies
	Purges  PurgeRecorder
	Permits Permits
	// KeyMemory bounds the keys of a queue with groups. It may be nil.
	KeyMemory KeyMemory
	// Log is not nil if the queue is a stream (stream.go). Its Backing is a LogBacking then.
	Log Log
	// Attempts is not nil if the queue counts how often a message was given back (attempts.go).
	Attempts AttemptMarker
	// Altered says that the queue's declaration has been changed since its creation, so it may not always have counted attempts.
	Altered bool
	// Deaths, if not nil, counts the discarded messages of all the node's queues.
	Deaths *traffic.Deaths
}

// OutputKind names an Output.
type OutputKind uint8

// Kinds of Output.
const (
	// ToNode asks the owner to send Message to this queue's attachment on Node. Messages to one node keep their order.
	ToNode OutputKind = iota + 1
	// FirstConsumer asks the owner to record in the metadata that an auto-delete queue has had a consumer. It is output once per term,
	// unless the metadata know that already.
	FirstConsumer
	// LastConsumerGone asks the owner to delete an auto-delete queue, which has lost its last consumer and accepts nothing more. It is
	// repeated after a while.
	LastConsumerGone
	// Unused asks the owner to delete the queue if it has no consumer, because nobody has used it for Settings.Expires. It is repeated
	// after a while.
	Unused
	// DeadLetter asks the owner to publish Letter to the dead letter exchange, and to call LettersDone once all targets have it.
	DeadLetter
	// LettersConfirmed says that the dead letters at Positions will never be sent again, so their targets may forget them.
	LettersConfirmed
)

// Output is an action that the process asks of its owner. The owner carries the outputs out in order.
type Output struct {
	Kind    OutputKind
	Node    protocol.NodeID
	Message protocol.Message

	Letter    Letter              // for DeadLetter
	Positions []protocol.Position // for LettersConfirmed
}

// Process is the state machine of a queue's master. It handles the nodes' publishes, acknowledgements and calls, and delivers to their
// consumers. All methods are called by one goroutine, its owner. At the start of a term every node attaches: it reports its consumers and
// outstanding deliveries.
type Process struct {
	term
	kind      kind      // what differs between plain queues, tables, streams and delay queues
	plain     plainKind // the kind of most queues
	ready     ready
	attempts  attempts
	letters   letters // the dead letters that this queue sends
	consumers consumers
	turns     turns    // the order of single active consumers
	lifetime  lifetime // auto-delete and x-expires
	stats     statistics
	progress  progress // how well the consumers work off the queue

	// up lists the nodes that the metadata count as up, sorted.
	up    []protocol.NodeID
	nodes map[protocol.NodeID]*node
	peers []*node // by name, then incarnation

	origins map[backingqueue.OriginID]*originState
	// missing holds the outcomes that nodes have reported for messages that this master lacks (ack.go).
	missing map[missingKey]*missing
	// pins counts the reasons to keep each origin open. unpinned lists the origins whose count has fallen to 0
	// (origins.go).
	pins     map[backingqueue.OriginID]int
	unpinned []backingqueue.OriginID
	// sources is set if the table of origins may have entries for dead letters, so that Sources has to search it.
	sources bool

	// waiting is set if a held publish waits for something other than the ring's window. The next Flush then tries it
	// again.
	waiting bool
	// turn is the index of the sender whose waiting messages are stored next. heldRestore holds the waiting messages of a restore
	// (sharing.go).
	turn              int
	heldRestore       heldRestore
	adoptionExemption adoptionExemption // lets adopted messages exceed the length limits

	// unacked holds the outstanding messages by position. unackedBytes is the size of their bodies.
	unacked      map[uint64]unacked
	unackedBytes int64
	late         late
	drops        drops      // delivered without acknowledgement
	nextExpiry   clock.Even // when kind.expire must be called next, or 0

	calls  []pendingCall
	purges []purgeAnswer
	// purgedEpoch is the epoch of the last term in which this master purged the queue, or 0.
	purgedEpoch uint64
	// delayed counts the Flushes in a row that left calls waiting because there was more to deliver.
	delayed int
	// frozenBy is the node whose PrepareDelete has stopped the queue, or nil.
	frozenBy *node
	// handingOver is set while a planned move holds the publishes back (handover.go). catchUpUntil is the end of the period after the move
	// in which consumers work off those publishes (catchup.go).
	handingOver  bool
	catchUpUntil clock.Even
	// altered holds the options for the next term, or nil if they stay the same (alter.go).
	altered *alterable
}

// unacked is the record of a delivered message that has not been settled. consumer is nil for a get or a consumer that has ended.
type unacked struct {
	node     *node
	consumer *consumer
	// session is the node's session in which the message was delivered, or in which the node named it while attaching.
	session uint64
	pin     *backingqueue.OriginID // keeps its origin open (origins.go)
	size    int64                  // size of the body
	carried bool                   // delivered to a shovel, a federation link or a migration worker, which counts as no attempt
	again   bool                   // it had been delivered before
	// inherited is set if the message was delivered in an earlier term, so that the delivery is older than since says.
	inherited bool
	// behind is set if the consumer held more than info.MaxAssumedInProgress messages at the delivery, so that this one probably
	// waited behind others.
	behind      bool
	expiryKnown bool       // expiry is known
	since       clock.Even // when it was delivered
	expiry      clock.Even // when the message expires
}

// New makes a process without a backing: it ignores everything until Promote.
func New(opt Options) *Process {
	opt.Limits = opt.Limits.WithDefaults()
	// The parts of the process are created in its first term, because most copies stay mirrors for all their lives.
	return &Process{term: term{opt: opt}}
}

// reset forgets everything that belongs to a term. The Backing stays, and all parts stay usable, because Resign may be
// called from within a method of the Backing.
func (p *Process) reset() {
	t := &p.term
	t.state, t.err, t.lastOp, t.stable, t.outs = idle, nil, 0, 0, nil
	t.restores.term, t.notes, t.retries = t, notes{}, waitlist{}
	p.ready = ready{term: t, takers: notReadyCheck{p}, redelivered: map[uint64]struct{}{}}
	p.ready.chooseOrder()
	p.attempts = attempts{term: t}
	p.letters = letters{term: t, stats: &p.stats, pending: map[uint64]*pendingLetter{}}
	p.plain = plainKind{term: t, ready: &p.ready, letters: &p.letters, attempts: &p.attempts}
	p.kind = &p.plain
	p.consumers, p.turns = consumers{}, turns{term: t, logicalTimes: p.turns.logicalTimes}
	p.lifetime, p.progress = lifetime{hadConsumer: p.lifetime.hadConsumer}, progress{}

	for _, n := range p.peers {
		n.gone = true
	}
	p.nodes, p.peers = map[protocol.NodeID]*node{}, nil
	p.origins = map[backingqueue.OriginID]*originState{}
	p.missing = map[missingKey]*missing{}
	p.pins, p.unpinned = map[backingqueue.OriginID]int{}, nil
	p.unacked, p.unackedBytes, p.late, p.drops = map[uint64]unacked{}, 0, late{}, drops{}
	p.nextExpiry, p.stableWithheld, p.waiting = 0, 0, false
	p.calls, p.purges, p.delayed, p.frozenBy = nil, nil, 0, nil
	p.handingOver, p.catchUpUntil, p.heldRestore, p.adoptionExemption = false, 0, heldRestore{}, adoptionExemption{}
}

// SetNodes says which nodes (incarnations) the metadata count as up, including this node. Messages from other nodes are ignored. The
// outstanding deliveries of a node that went down become ready again. The process may keep the list, and does not change it.
func (p *Process) SetNodes(up []protocol.NodeID) error {
	p.up = sortedNodes(up)
	for _, id := range p.up {
		if p.active() && p.nodes[id] == nil {
			p.node(id).send(&protocol.Ready{Header: protocol.Header{Epoch: p.epoch}})
		}
	}
	if !p.active() {
		return p.err
	}
	for _, n := range append([]*node(nil), p.peers...) {
		if !p.isUp(n.id) {
			p.nodeDown(n)
		}
	}
	return p.err
}

// Promote begins the term of epoch on b. Everything known of an earlier term is forgotten, outputs included. fresh says
// that nobody can have been given a message of this queue. Otherwise nothing becomes ready until every node that is up
// has attached or has gone down.
func (p *Process) Promote(b Backing, epoch uint64, fresh bool) error {
	beginsCounting := p.adoptAltered()
	p.reset()
	p.b, p.epoch, p.state = b, epoch, gathering
	p.originTable, _ = b.(OriginTable)
	p.lifetime.hadConsumer = p.lifetime.hadConsumer || p.opt.HadConsumers
	p.lifetime.hadConsumerReported = p.opt.HadConsumers
	p.noteUse()
	// The messages that are stored already have had their chance of a delivery (tried). Unless the queue is fresh, some of them may expire.
	p.plain.tried, p.plain.expiring = b.Stats().NextSeq, !fresh
	p.sources = !fresh
	p.chooseKind()
	if p.set.Groups.Key != nil {
		p.ready.chooseOrder()
	}
	p.restores.load()
	p.loadAdoptedExemption()
	p.letters.loadMarked()
	p.MissingChanged()
	p.loadRetries()
	p.loadConsumerStats()
	// The count at DoubtMarkerPosition is the position below which "delivered" marks stand for no attempt. 0 means that none is stored yet.
	if beginsCounting || b.Returns(DoubtMarkerPosition) == 0 {
		p.beginCounting()
	}
	if !fresh { // a mirror may lack the previous term's last removals, so they count as stable only after this barrier
		p.remove(barrierRanges(), ReasonDropped)
	}
	for _, id := range p.up {
		n := p.node(id)
		n.awaited = !fresh
		n.send(&protocol.Ready{Header: protocol.Header{Epoch: epoch}, Wait: !fresh})
	}
	p.serveIfAttached()
	return p.err
}

// restartTerm begins the present term again, so that all nodes attach anew. It keeps the flags that MarkPossiblyDelivered has set, and the
// progress of removals, because earlier removals may not be stable yet. It also keeps the record of messages that may be in flight to each
// node, since a planned move has to wait for them.
func (p *Process) restartTerm() error {
	last, stable, due := p.lastOp, p.stable, p.stableWithheld
	allMarksInDoubt, repeats := p.attempts.allMarksInDoubt, p.attempts.repeatsInDoubt
	before := p.peers
	err := p.Promote(p.b, p.epoch, false)
	for _, n := range before {
		p.node(n.id).sent = n.sent
	}
	p.attempts.allMarksInDoubt, p.attempts.repeatsInDoubt = allMarksInDoubt, repeats
	p.lastOp, p.stable, p.stableWithheld = max(p.lastOp, last), max(p.stable, stable), due
	return err
}

// HadConsumers says that the metadata remember a consumer of an auto-delete queue.
func (p *Process) HadConsumers() { p.opt.HadConsumers, p.lifetime.hadConsumer = true, true }

// Suspend stops handling operations because a planned move of the master begins. Outputs and calls that are not flushed yet are dropped,
// since the nodes keep their requests. Promote follows if the move fails and this node stays master, and otherwise Resign.
func (p *Process) Suspend() {
	if p.state != idle {
		p.state, p.outs, p.calls = suspended, nil, nil
		p.closeBatches()
	}
}

// Resign ends the term and forgets its state, because another node is master, or the queue is deleted or down. The queue's attachments on
// the nodes answer the waiting channels.
func (p *Process) Resign() {
	if p.b != nil {
		p.reset()
	}
}

// Handle handles a message from a node, and takes ownership of it. Messages of stale epochs and sessions are ignored. An error comes from
// the Backing and is final for this term.
func (p *Process) Handle(from protocol.NodeID, m protocol.Message) error {
	if !p.active() || !p.isUp(from) || m.Head().Epoch != p.epoch {
		return p.err
	}
	n := p.node(from)
	if h, ok := m.(*protocol.Hello); ok {
		p.hello(n, h)
		return p.err
	}
	if m.Head().Session != n.session {
		return nil
	}
	if m.Kind() == protocol.KindReceipt {
		n.takeReceipt()
		return nil
	}
	if p.lifetime.ending { // the queue's deletion answers the request
		return nil
	}
	if ack, ok := m.(*protocol.Ack); ok && ack.Outcome == protocol.Requeued {
		n.returnAcks++
		p.ack(n, ack) // even in a session that is being reset, since a node does not keep its requeues to repeat them
		return p.err
	}
	if !n.open { // the session has not been welcomed, or its link broke
		return nil
	}
	if p.frozenBy != nil {
		if c, ok := m.(*protocol.Call); ok && c.Op == protocol.OpAbortDelete && n == p.frozenBy {
			p.unfreeze()
		}
		return p.err // the nodes keep their requests, and repeat them if the deletion is aborted
	}
	switch m := m.(type) {
	case *protocol.Publish:
		p.publish(n, m)
	case *protocol.Ack:
		p.ack(n, m)
	case *protocol.CreditGrant:
		p.grant(n, m)
	case *protocol.Call:
		p.call(n, m)
	case *protocol.Attach:
		p.attach(n, m)
	case *protocol.CloseOrigin:
		if o := n.refs[m.Ref]; o != nil && o.node == n {
			p.detachOrigin(o)
		}
	}
	return p.err
}

// LinkUp says that messages can be sent to a node. A node that has not attached is asked to do so, since an earlier
// request may have been lost.
func (p *Process) LinkUp(id protocol.NodeID) {
	if !p.active() || !p.isUp(id) {
		return
	}
	if n := p.node(id); !n.attached {
		n.send(&protocol.Ready{Header: protocol.Header{Epoch: p.epoch}, Wait: n.awaited})
	}
}

// LinkDown says that the link to a node broke. Nothing is delivered to the node until it attaches again. The node's next Hello would have
// the same effect later; this call only keeps messages from being sent into the broken link, after which they would come again as
// redelivered.
func (p *Process) LinkDown(id protocol.NodeID) {
	if n := p.nodes[id]; n != nil {
		n.open, n.attached = false, false
		n.forgetInFlight()
	}
}

// SetLinkRoom says how many bytes the link to a node takes now. Once those are used up, the node's consumers get nothing until
// the next call, while others are served. The owner calls SetLinkRoom after sending to the node, and when a full link has room
// again. If consumers were waiting for this room, SetLinkRoom returns true, and Flush must be called again.
func (p *Process) SetLinkRoom(id protocol.NodeID, bytes int64) (waited bool) {
	n := p.nodes[id]
	if n == nil {
		return false
	}
	n.room = bytes
	if bytes <= 0 || !n.awaitsRoom {
		return false
	}
	n.awaitsRoom = false
	n.activate()
	return true
}

// Flush delivers the ready messages as far as consumers have room, and returns the outputs in order. allowed is false while the master does
// not hold its leases; nothing is delivered then, and the outputs wait. Reading messages may take longer than a lease lasts, so Flush calls
// still to check the leases again before it returns the outputs. If they have expired, the outputs are dropped and the nodes attach anew,
// as after a promotion. If more is true, there is more to deliver at once, and the owner must call Flush again.
func (p *Process) Flush(allowed bool, still func() bool) (outs []Output, more bool, err error) {
	if p.err != nil || !allowed {
		return nil, false, p.err
	}
	if p.mayDeliver() {
		more = p.work()
		if !p.active() { // a failed read has ended the term, so answers made since then are not backed by the store
			p.outs = nil
			return nil, false, p.err
		}
		p.endIfUnused()
		p.reportIfExpired()
		if p.err == nil && len(p.outs) > 0 && !still() {
			return nil, false, p.restartTerm()
		}
		p.attempts.store()
		p.keepConsumerStats()
		p.remove(p.drops.ranges, ReasonAcked)
		p.drops = drops{}
		p.order.advance()
		more = more || (p.active() && p.order.due())
	} else if p.lifetime.ending && p.now >= p.lifetime.deleteRequestedAt+deleteRetryMillis {
		p.requestAutoDelete()
	}
	if p.active() && p.stoppedForHandover() {
		p.pauseNodes()
	}
	if p.err != nil {
		return nil, false, p.err
	}
	outs, p.outs = p.outs, nil
	p.closeBatches()
	return outs, more, nil
}

// NeedsFlush reports whether an event of the Backing has created work since the last Flush. If so, Flush must be called again.
func (p *Process) NeedsFlush() bool {
	switch {
	case p.err != nil:
		return false
	case len(p.outs) > 0:
		return true
	case !p.mayDeliver():
		return false
	}
	return p.letters.due() || p.order.due()
}

// work does the work of one Flush: it releases retries, delivers, serves calls, delivers again if the calls have made that possible, and
// sends dead letters. It reports whether work is left for another Flush.
func (p *Process) work() (more bool) {
	if p.kind.load() { // a new master first reads what it needs of the stored messages
		return true
	}
	p.discarded = 0 // counts this Flush's dead letters, for mayDiscardNow
	if !p.letters.underWay() {
		p.lifetime.letterWaitDeadline = 0
	}
	due := p.releaseRetries()
	more = p.deliverAndTrim()
	// Calls wait while there is more to deliver, but for at most CallDelay Flushes.
	if len(p.calls) > 0 {
		p.delayed++
		if !more || p.opt.checkReached("CallDelay", p.delayed > p.opt.CallDelay) {
			p.delayed = 0
			if p.serveCalls() && p.mayDeliver() {
				more = p.deliverAndTrim()
			}
		}
	}
	p.letters.send()
	return more || due || !p.mayDiscardNow()
}

// deliverAndTrim expires and delivers messages. When nothing more can be delivered, it tries the held publishes again. When none of those
// is stored either, every message has had its chance, so times to live and length limits are applied to all of them. It reports whether
// another Flush can deliver more at once.
func (p *Process) deliverAndTrim() (more bool) {
	p.nextExpiry = p.kind.expire()
	more = p.dispatch()
	if !more && p.active() {
		if p.waiting {
			p.waiting = false
			before := p.heldCount()
			p.WindowOpen()
			more = p.heldCount() < before
		}
		if !more {
			p.plain.tried = max(p.plain.tried, p.order.offered())
			p.nextExpiry = p.kind.expire()
			p.reviewShelter()
			p.reviewSurplus()
			p.trim()
		}
	}
	return more
}

// heldCount is the number of publishes and incoming dead letters that have arrived and wait to be stored.
func (p *Process) heldCount() (held int) {
	for _, n := range p.peers {
		held += n.held.Len() + n.heldLetters.Len()
	}
	return held
}

// Serving reports whether every node has attached, so that messages are delivered.
func (p *Process) Serving() bool { return p.state == serving }

// mayDeliver reports whether messages may be given to consumers. A deletion that is prepared or under way prevents that, and so does a
// handover.
func (p *Process) mayDeliver() bool {
	return p.active() && p.state == serving && p.frozenBy == nil && !p.lifetime.ending && !p.stoppedForHandover()
}

// node returns the state of a node, and creates it on first use.
func (p *Process) node(id protocol.NodeID) *node {
	n := p.nodes[id]
	if n == nil {
		n = &node{term: &p.term, id: id, room: math.MaxInt64, consumers: map[uint64]*consumer{}}
		p.nodes[id] = n
		p.peers = append(p.peers, n)
		slices.SortFunc(p.peers, func(a, b *node) int { return compareNodes(a.id, b.id) })
	}
	return n
}

func compareNodes(a, b protocol.NodeID) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Incarnation, b.Incarnation))
}

// sortedNodes returns ids in the order of compareNodes, without changing the argument.
func sortedNodes(ids []protocol.NodeID) []protocol.NodeID {
	if slices.IsSortedFunc(ids, compareNodes) {
		return ids
	}
	return slices.SortedFunc(slices.Values(ids), compareNodes)
}

func (p *Process) isUp(id protocol.NodeID) bool { return slices.Contains(p.up, id) }

// closeBatches ends the Confirm and Deliver of each node that could still grow, because the outputs have left or were
// dropped.
func (p *Process) closeBatches() {
	for _, n := range p.peers {
		n.confirm, n.deliver = nil, nil
	}
}

// NextWakeTime returns when the next Flush is due even if nothing else happens, or 0 for never. It is the earliest of the next expiry, the next
// retry, the end of a period in which publishers are slowed for the consumers' sake (bias.go), the end of the catching up after a move, the
// queue's own expiry, and the end of a deletion's wait for dead letters. A queue that has asked for its deletion wakes only to ask again.
func (p *Process) NextWakeTime() clock.Even {
	if p.lifetime.ending && p.active() {
		return p.lifetime.deleteRequestedAt + deleteRetryMillis
	}
	if !p.mayDeliver() {
		return 0
	}
	at := p.ready.bias.wake(p.nextExpiry)
	if next, ok := p.retries.first(); ok && (at == 0 || next.at < at) {
		at = next.at
	}
	if e := p.set.Expires; e.Set && !p.inUse() && (at == 0 || p.lifetime.lastUse.Add(e.Value) < at) {
		at = p.lifetime.lastUse.Add(e.Value)
	}
	if p.waiting && p.catchUpUntil > p.now && (at == 0 || p.catchUpUntil < at) {
		at = p.catchUpUntil
	}
	if p.lifetime.letterWaitDeadline > p.now && (at == 0 || p.lifetime.letterWaitDeadline < at) {
		at = p.lifetime.letterWaitDeadline
	}
	return at
}
