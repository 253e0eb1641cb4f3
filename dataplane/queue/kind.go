package queue

import (
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// kind is the behaviour that differs between the types of queue. A plain queue delivers its messages to consumers. The other kinds deliver
// nothing: a key-value table, the delay line of a delayed-message exchange, and a stream, whose consumers read the copies.
type kind interface {
	// load reads some of the messages that were stored when this node became master. The queue serves nothing while more is true.
	load() (more bool)
	// admit decides whether a publish is accepted. It is called only for kinds that deliver nothing, which have no ready messages for the
	// length limits to count.
	admit(o *originState, m *message.Message) verdict
	// stamp prepares a publish for the store, for example by setting its expiry. stampRestored does the same for a message from a backup.
	stamp(m *message.Message)
	stampRestored(restore backingqueue.OriginID, m *RestoreMessage) error
	// stored is called for each newly stored message, and regained for lost messages that another copy has given back.
	stored(seq uint64, m *message.Message)
	regained(rs []backingqueue.Range)
	// expire does the timed work that is due, and returns when it must be called next, or 0 for never.
	expire() (next clock.Even)
	// overdue returns the positions that a purge must spare. purged is called after the purge.
	overdue() []uint64
	purged()
}

// forwarder sends stored messages on by the mechanism of dead letters, so that each target queue gets them exactly once.
type forwarder interface {
	forward(seq uint64, size int64)
	has(seq uint64) bool
	// canForward reports whether forward may be called now. If not, a Flush follows when earlier messages have been forwarded.
	canForward() bool
	// fails reports whether messages wait for a target that has refused one of them or was down.
	fails() bool
}

// chooseKind sets the kind of the queue from its options when a term begins. reset has made it plain.
func (p *Process) chooseKind() {
	switch {
	case p.opt.Log != nil:
		p.kind = newStream(&p.term)
	case p.opt.Keys != nil:
		t := &table{term: &p.term, rows: newRows(), letters: &p.letters}
		// The table is told when a forwarded message has left the queue, and when one has to wait for its target.
		p.kind, p.letters.left, p.letters.waits = t, t.rowLeft, t.rowWaits
	case p.opt.Delays != nil:
		p.kind = &delayLine{term: &p.term, letters: &p.letters}
	}
	p.ready.closed = p.kind != &p.plain // only a plain queue has ready messages
}

// Restored implements Events. It takes back messages that had been lost, and marks them as possibly delivered.
func (p *Process) Restored(rs []backingqueue.Range) {
	if p.active() {
		if p.opt.Log == nil { // the lost messages may have been delivered without this copy knowing; a stream has no delivery marks
			p.attempts.markInDoubt(rs)
		}
		p.kind.regained(rs)
		if !p.ready.closed {
			p.bodiesArrived(rs)
		}
	}
}

// finishQuarantineReturn is called after a quarantined message was published again. Such a message comes from a returning copy, and the
// queue had continued without it. The message may have been delivered before, so it expires at once if its time to live has run out,
// without a further chance of delivery.
func (p *Process) finishQuarantineReturn(seq uint64, m *message.Message) {
	if p.ready.closed { // the queue is not plain, and delivers nothing
		return
	}
	// The message was first published in an earlier term, so a purge in this term would have removed it had it been here. Its node skips
	// purged messages, but may have sent this one before it knew of that purge.
	if p.purgedEpoch == p.epoch {
		p.remove([]backingqueue.Range{{First: seq, Last: seq}}, ReasonPurged)
		p.countPurged(1)
		return
	}
	p.attempts.markInDoubt([]backingqueue.Range{{First: seq, Last: seq}})
	if m.Expiry != 0 && m.Expiry <= p.now {
		e := backingqueue.Entry{Seq: seq, Delivered: true, Message: *m}
		p.remove(p.plain.discard(nil, &e, ReasonExpired), ReasonExpired)
	}
}

// defaultKind provides empty methods for the kinds to embed.
type defaultKind struct{}

func (defaultKind) load() bool                                   { return false }
func (defaultKind) admit(*originState, *message.Message) verdict { return accept }
func (defaultKind) stamp(*message.Message)                       {}
func (defaultKind) stored(uint64, *message.Message)              {}
func (defaultKind) regained([]backingqueue.Range)                {}
func (defaultKind) overdue() []uint64                            { return nil }
func (defaultKind) purged()                                      {}
