package queue

import (
	"iter"
	"maps"
	"math"
	"slices"

	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

// Groups says how a queue divides its messages by a key (docs/design/groups.md). With a nil Key it does not. Only a plain queue may have one.
type Groups struct {
	Key GroupKey
	// Ordered delivers only the first message of each key, and only when all earlier changes are on the disks. Otherwise the keys merely
	// take turns.
	Ordered bool
}

// GroupKey finds the key of a message. Its values must be comparable.
type GroupKey interface {
	// Of returns "" for a message without a key.
	Of(m *message.Message) string
}

// groups is the order in which the keys take turns. There is no table of locks: a key of an ordered queue is blocked because one of its
// messages is taken, which a new master learns as any master does.
//
// The keys are not stored. A new order scans the stored messages from the oldest on, and serves what it has read. The scan meets each
// key's first message first, so only the fairness is incomplete until it ends.
type groups struct {
	defaultOrder
	keyIndex
	// left has the stored messages that have left the heap of their group. The group is nil for an expired or dropped message
	// that waits for its dead letter, which holds up no other message.
	left map[uint64]*keyGroup
	// discarding says that the next removal is that of discarded messages. Those are not listed in left, since they may be a whole backlog.
	discarding bool
	sparse     []*keyGroup // the groups in which half of the positions are gone

	// loaded is false in the Flush that has made this order. The messages that it delivered without acknowledgement are still stored then.
	loaded  bool
	indexed uint64 // the messages below this position have been put into groups
	scanned bool   // indexed has reached the end, so new messages are added as they are stored
	// arrivals and arrivedBytes are what was stored behind the scan since the last Flush.
	arrivals, arrivedBytes int

	// Each group with messages is in one line. A fair queue uses only the first.
	turns     groupLine // the groups that may be served, in that order
	blocked   groupLine // those with a message that is away
	unsettled groupLine // those that need a barrier before their first message is delivered
	settling  groupLine // those that wait for their barrier, the oldest barrier first
	overtaken groupLine // those whose first message is behind a late one, which may have the same key

	barriers []groupBarrier // that have not passed yet
	covered  uint64         // the messages below this position are on the disks
	// firstLate is the position of the first late message that may still return, or the highest possible one. lateCursor is where the
	// search for it begins. lowestOvertaken is at most the first position of any group in overtaken.
	firstLate, lateCursor, lowestOvertaken uint64
}

// groupBarrier is a barrier that covers the messages below the position end.
type groupBarrier struct {
	op  Op
	end uint64
}

func newGroups(r *ready) *groups {
	return &groups{
		defaultOrder: defaultOrder{r}, keyIndex: keyIndex{memory: r.opt.KeyMemory, byID: map[uint64]*keyGroup{}},
		left: map[uint64]*keyGroup{}, firstLate: math.MaxUint64, lowestOvertaken: math.MaxUint64,
	}
}

func (o *groups) close()                   { o.release() }
func (o *groups) requeueAtTail(seq uint64) { o.giveBack(seq) }

// purged replaces the order. The new one scans the few messages that the purge leaves.
func (o *groups) purged(uint64) { o.chooseOrder() }

// Operators see the messages by age, because the order of the deliveries depends on the consumers.
func (*groups) reorders() bool             { return false }
func (o *groups) inTurn() iter.Seq[uint64] { return (&fifo{defaultOrder: o.defaultOrder}).inTurn() }

// place puts a group into the line for its state, or forgets the group if nothing is left of it. settled says that its first message needs
// no barrier unless it is new.
func (o *groups) place(g *keyGroup, settled bool) {
	switch {
	case len(g.seqs) == 0:
		g.moveTo(nil)
		if g.away == 0 {
			o.forget(g)
		}
	case !o.set.Groups.Ordered:
		g.moveTo(&o.turns)
	case g.away > 0:
		g.moveTo(&o.blocked)
	case g.seqs[0] > o.firstLate:
		g.moveTo(&o.overtaken)
		o.lowestOvertaken = min(o.lowestOvertaken, g.seqs[0])
	case settled && g.seqs[0] < o.covered:
		g.moveTo(&o.turns)
	default:
		g.moveTo(&o.unsettled)
	}
}

// review is place for a group whose messages have changed. A group that is on its way to its turn keeps its place.
func (o *groups) review(g *keyGroup, settled bool) {
	onItsWay := g.line == &o.turns || g.line == &o.unsettled || g.line == &o.settling
	if !onItsWay || len(g.seqs) == 0 || (g.away > 0 && o.set.Groups.Ordered) {
		o.place(g, settled)
	}
}

// add puts a stored message into the group of its key.
func (o *groups) add(seq uint64, m *message.Message) {
	g := o.findOrAdd(idOf(o.set.Groups.Key.Of(m)))
	if o.takers.taken(seq) {
		o.left[seq] = g
		g.away++
	} else {
		o.push(g, seq, int64(len(m.Body)))
	}
	o.review(g, false)
}

// readAndAdd is add for a message that has to be read. It returns the size of the body.
func (o *groups) readAndAdd(seq uint64) int {
	e, ok := o.read(seq)
	if ok {
		o.add(seq, &e.Message)
	}
	return len(e.Message.Body)
}

func (o *groups) stored(seq uint64, m *message.Message) {
	if o.scanned {
		o.add(seq, m)
		o.indexed = seq + 1
	} else {
		o.arrivals, o.arrivedBytes = o.arrivals+1, o.arrivedBytes+len(m.Body)
	}
}

func (o *groups) regain(rs []backingqueue.Range) {
	o.findFirstLate()
	for _, r := range rs {
		for seq := r.First; seq <= r.Last && seq < o.indexed && o.active(); seq++ {
			o.readAndAdd(seq)
		}
	}
}

func (o *groups) giveBack(seq uint64) {
	o.redelivered[seq] = struct{}{}
	g, hasLeft := o.left[seq]
	if !hasLeft { // the message is still in its group, or the scan will find it
		return
	}
	delete(o.left, seq)
	if g == nil {
		o.readAndAdd(seq)
		return
	}
	g.away--
	o.push(g, seq, o.b.BodySize(seq))
	o.review(g, true)
}

// forgetLeft forgets a message that has left its group. In an ordered queue, the key's next message then waits until the removal is
// stable. Otherwise the removal could die with this master, and its message would come again after its successors.
func (o *groups) forgetLeft(seq uint64, g *keyGroup) {
	delete(o.left, seq)
	o.forgetRedelivered(seq)
	if g != nil {
		g.away--
		o.review(g, false)
	}
}

func (o *groups) removing(rs []backingqueue.Range) {
	discarded := o.discarding
	o.discarding = false
	for _, r := range rs {
		for seq := r.First; seq <= r.Last && seq < o.indexed && o.active(); seq++ {
			if g, hasLeft := o.left[seq]; hasLeft {
				o.forgetLeft(seq, g)
				continue
			}
			next, ok := o.b.Next(seq)
			switch {
			case !ok:
				seq = o.indexed
			case next > seq:
				seq = next - 1
			case !discarded:
				o.removingReady(seq)
			}
		}
	}
}

// removingReady is for a message that is removed without having been picked, as by an operator. The message is read to find its group.
func (o *groups) removingReady(seq uint64) {
	o.forgetRedelivered(seq)
	e, ok := o.read(seq)
	if !ok {
		return
	}
	g := o.find(idOf(o.set.Groups.Key.Of(&e.Message)))
	if g == nil || len(g.seqs) == 0 {
		return
	}
	isFirst := g.seqs[0] == seq
	o.change(g, func() {
		g.bytes -= int64(len(e.Message.Body))
		if isFirst {
			bySeq.Pop(&g.seqs)
		} else {
			g.gone++
		}
	})
	if g.isSparse() && !g.listedAsSparse {
		g.listedAsSparse, o.sparse = true, append(o.sparse, g)
	}
	if isFirst && o.set.Groups.Ordered { // the message may have been delivered, so its successor must wait for the removal
		o.place(g, false)
	} else {
		o.review(g, false)
	}
}

// compact takes the positions that are gone out of the sparse groups.
func (o *groups) compact() {
	for _, g := range o.sparse {
		g.listedAsSparse = false
		if !g.isSparse() {
			continue
		}
		o.change(g, func() {
			g.seqs, g.gone = slices.DeleteFunc(g.seqs, func(seq uint64) bool { return !o.holds(seq) }), 0
			bySeq.Init(g.seqs)
		})
		o.review(g, false)
	}
	o.sparse = nil
}

// missingChanged lets the keys go on whose taken messages a disk has lost. Such a message is late, and holds up the queue as any late one.
func (o *groups) missingChanged() {
	o.lateCursor = 0
	o.findFirstLate()
	for _, seq := range slices.Sorted(maps.Keys(o.left)) {
		if !o.holds(seq) {
			o.forgetLeft(seq, o.left[seq])
		}
	}
}

// pickFrom returns the first message of a group. If that is not ready, pickFrom takes it out of the group instead and returns false.
func (o *groups) pickFrom(g *keyGroup) (pick, bool) {
	seq := g.seqs[0]
	_, hasLeft := o.left[seq] // a lost message that has returned can be listed twice
	switch {
	case hasLeft || !o.holds(seq):
		o.change(g, func() {
			bySeq.Pop(&g.seqs)
			g.gone, g.bytes = max(0, g.gone-1), g.bytes-o.b.BodySize(seq)
		})
	case o.takers.taken(seq):
		o.shift(g, o.b.BodySize(seq))
		o.left[seq] = g
		g.away++
	default:
		return pick{seq: seq, group: g, again: o.isRedelivered(seq)}, true
	}
	o.review(g, false)
	return pick{}, false
}

func (o *groups) next() (pick, bool) {
	for g := o.turns.first; g != nil; g = o.turns.first {
		// The messages before the first one may have expired or been dropped while the group was waiting for its turn.
		if o.set.Groups.Ordered && (g.seqs[0] >= o.covered || g.seqs[0] > o.firstLate) {
			o.place(g, false)
		} else if at, ok := o.pickFrom(g); ok {
			return at, true
		}
	}
	return pick{}, false
}

// head returns the oldest ready message, whatever its key.
func (o *groups) head(int) (pick, bool) {
	for o.active() && (len(o.byAge) > 0 || (o.loaded && !o.scanned)) {
		if len(o.byAge) == 0 {
			o.scanOne()
		} else if at, ok := o.pickFrom(o.byAge[0]); ok {
			return at, true
		}
	}
	return pick{}, false
}

// victim returns the oldest message of the group with the most messages, or with the most bytes, so that one key's flood pushes out no other
// key's messages. While the lengths are unknown, it returns the oldest message of all.
func (o *groups) victim(excessiveBytes int64) (pick, bool) {
	if !o.scanned || o.firstLate != math.MaxUint64 {
		return o.head(0)
	}
	for len(o.byLength) > 0 {
		// A group that is smaller than the retries is no flood, because the flood may be among the retries.
		g := o.byLength[0]
		flood := g.length() > o.retries.count
		if excessiveBytes > 0 {
			g = o.bySize[0]
			flood = g.bytes > excessiveBytes-o.bytes // the bytes in no group are those of the retries
		}
		if at, ok := o.pickFrom(g); ok {
			at.flood = flood
			return at, true
		}
	}
	return pick{}, false
}

func (o *groups) take(at pick, delivered bool) {
	g := at.group
	o.forgetRedelivered(at.seq)
	o.shift(g, o.b.BodySize(at.seq))
	if delivered {
		o.left[at.seq] = g
		g.away++
		o.place(g, false) // ends the group's turn
		return
	}
	switch {
	case !o.holds(at.seq):
	case o.set.DeadLetter:
		o.left[at.seq] = nil
	default:
		o.discarding = true
	}
	o.review(g, false)
}
