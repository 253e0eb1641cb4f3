package queue

import (
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// kind is what a queue does with the messages that it stores. A plain queue has them delivered. A table, a delay line
// and a stream deliver nothing.
type kind interface {
	// load reads some of the messages that were there when the term began. Nothing is served while there are more.
	load() (more bool)
	// admit judges a publish to a kind that delivers nothing, and so has no ready messages for limits to count.
	admit(o *originState, m *message.Message) verdict
	// stamp prepares a publish for the store, and stampRestored a message of a backup.
	stamp(m *message.Message)
	stampRestored(restore backingqueue.OriginID, m *Restoring) error
	// stored takes a new message, and regained messages that had been lost.
	stored(seq uint64, m *message.Message)
	regained(rs []backingqueue.Range)
	// expire does what is due, and returns when the next thing will be; 0: never.
	expire() (next clock.Even)
	// overdue are the messages that a purge spares. purged follows the purge.
	overdue() []uint64
	purged()
}

// forwarder sends messages on in the way of dead letters, so that each target gets them once.
type forwarder interface {
	forward(seq uint64, size int64)
	has(seq uint64) bool
	// canForward reports whether forward may be called now. If not, a Flush follows when letters have left.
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
		p.kind, p.letters.left, p.letters.waits = t, t.rowLeft, t.rowWaits
	case p.opt.Delays != nil:
		p.kind = &delayLine{term: &p.term, letters: &p.letters}
	}
	p.ready.closed = p.kind != &p.plain
}

// Restored implements Events. It takes back messages that had been lost, and marks them as possibly delivered.
func (p *Process) Restored(rs []backingqueue.Range) {
	if p.active() {
		if p.opt.Log == nil { // only the copy that lost the messages knew of their latest deliveries
			p.attempts.markInDoubt(rs)
		}
		p.kind.regained(rs)
	}
}

// takeGivenBack finishes the publish of a message that a diverged copy has given back. The message may have been delivered before,
// so it has had its chance, and dies at once if its time to live has run out.
func (p *Process) takeGivenBack(seq uint64, m *message.Message) {
	if p.ready.closed {
		return
	}
	// The message is from an earlier term, so a purge in this term applies to it. Its node may have sent it before it knew of that purge.
	if p.purgedEpoch == p.epoch {
		p.remove([]backingqueue.Range{{First: seq, Last: seq}}, ReasonPurged)
		p.stats.discards.Purged++
		return
	}
	p.attempts.markInDoubt([]backingqueue.Range{{First: seq, Last: seq}})
	if m.Expiry != 0 && m.Expiry <= p.now {
		e := backingqueue.Entry{Seq: seq, Delivered: true, Message: *m}
		p.remove(p.plain.discard(nil, &e, ReasonExpired), ReasonExpired)
	}
}

// defaults are the methods of a kind that has nothing to do in them.
type defaults struct{}

func (defaults) load() bool                                   { return false }
func (defaults) admit(*originState, *message.Message) verdict { return accept }
func (defaults) stamp(*message.Message)                       {}
func (defaults) stored(uint64, *message.Message)              {}
func (defaults) regained([]backingqueue.Range)                {}
func (defaults) overdue() []uint64                            { return nil }
func (defaults) purged()                                      {}
