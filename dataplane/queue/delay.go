package queue

import (
	"slices"

	"warren/dataplane/base/minheap"
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// A delayed-message exchange keeps its waiting messages in a queue with Options.Delays, which delivers to no consumer. When a message is
// due, it is forwarded by the mechanism of dead letters, so that its targets get it exactly once even if a node fails. The due time is
// stored in the message's Expiry, so every mirror has it.
//
// The messages do not wait in their target queues, because RabbitMQ's plugin routes a message when it is due. A queue that is bound
// during the delay would otherwise miss the message. Since the targets are not known yet, the waiting queue has a mirror on every node.
//
// Each waiting message costs 16 bytes in the heap here; the message itself is in the store. A new master rebuilds the heap from the store.

// Delays says how many milliseconds a message is held back.
type Delays interface{ Of(*message.Message) int64 }

// later is the position of a message, and the time when it is due.
type later struct {
	at  clock.Even // when it is due
	seq uint64
}

// byDueTime orders a heap with the message that is due first on top. Of two with the same time, the older comes first.
var byDueTime = minheap.Order[later]{Less: func(a, b later) bool { return a.at < b.at || (a.at == b.at && a.seq < b.seq) }}

// delayLine is the kind of queue that sends each message on when it is due.
type delayLine struct {
	defaultKind
	*term
	letters forwarder
	later   []later // a heap
	cursor  uint64  // the first position that load has not read
	loaded  bool
}

// stamp writes the time when a message is due into its Expiry, and makes it persistent so that it outlives a restart.
func (d *delayLine) stamp(m *message.Message) {
	m.Expiry, m.Persistent = d.now.Add(d.opt.Delays.Of(m)), true
}

// stampRestored stamps a message from a backup, unless it has a due time already.
func (d *delayLine) stampRestored(_ backingqueue.OriginID, m *RestoreMessage) error {
	if m.Message.Expiry == 0 { // otherwise the message keeps its original due time
		d.stamp(&m.Message)
	}
	return nil
}

// stored schedules a new message. Until the term's load has ended, load finds the message instead.
func (d *delayLine) stored(seq uint64, m *message.Message) {
	if d.loaded {
		byDueTime.Push(&d.later, later{m.Expiry, seq})
	}
}

// regained schedules messages that had been lost, and that another copy has given back.
func (d *delayLine) regained(rs []backingqueue.Range) {
	for _, g := range rs {
		for seq := g.First; seq <= g.Last && (d.loaded || seq < d.cursor); seq++ { // load finds the others
			d.schedule(seq)
		}
	}
}

// load reads the due times of some more stored messages at the beginning of a term, and reports whether any are left.
func (d *delayLine) load() (more bool) {
	for i := 0; i < d.opt.FlushReads && !d.loaded && d.active(); i++ {
		seq, ok := d.b.Next(d.cursor)
		d.loaded = !ok
		if ok {
			d.cursor = seq + 1
			d.schedule(seq)
		}
	}
	return !d.loaded && d.active()
}

// schedule notes when a stored message is due.
func (d *delayLine) schedule(seq uint64) {
	if e, ok := d.read(seq); ok {
		byDueTime.Push(&d.later, later{e.Message.Expiry, seq})
	}
}

// expire forwards the messages that are due, as far as the forwarder has room. It returns when the next message is due, or 0 if there is
// none or if the forwarder is full.
func (d *delayLine) expire() clock.Even {
	for len(d.later) > 0 && d.active() {
		next := d.later[0]
		if next.at > d.now {
			return next.at
		}
		if !d.letters.canForward() {
			break // until earlier messages have been forwarded
		}
		byDueTime.Pop(&d.later)
		if d.stillHolds(next) {
			d.letters.forward(next.seq, 0)
			d.discarded++
		}
	}
	return 0
}

// stillHolds reports whether the message of a heap entry is still stored. A purge leaves its entries in the heap.
func (d *delayLine) stillHolds(l later) bool {
	at, there := d.b.Next(l.seq)
	return there && at == l.seq
}

// overdue returns the sorted positions of the messages that are due and have not been forwarded yet. A purge spares
// them.
func (d *delayLine) overdue() (seqs []uint64) {
	for _, l := range d.later {
		// letters.has is true for a message that is being forwarded already.
		if l.at <= d.now && !d.letters.has(l.seq) && d.stillHolds(l) {
			seqs = append(seqs, l.seq)
		}
	}
	slices.Sort(seqs)
	return slices.Compact(seqs)
}
