package queue

import (
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// noteOverhead is what a note counts towards Limits.NoteBytes besides its own size.
const noteOverhead = 64

// notes are the headers that consumers have added to the messages of a quorum queue when they gave them back. A stored
// message never changes, so only the master has them, and they end with its term.
type notes struct {
	bySeq map[uint64][]byte
	bytes int
}

// add merges a consumer's note into that of the message at seq. It ignores the note if the queue is no quorum queue, or
// if the merged note or all notes together would be too large.
func (n *notes) add(seq uint64, note []byte, opt *Options) {
	if len(note) == 0 || opt.Attempts == nil { // only a quorum queue has Options.Attempts
		return
	}
	merged := opt.Attempts.Annotate(n.bySeq[seq], note)
	if len(merged) > protocol.MaxNote || opt.checkReached("NoteBytes", n.bytes+len(merged) > opt.NoteBytes) {
		return
	}
	n.drop(seq)
	if n.bySeq == nil {
		n.bySeq = map[uint64][]byte{}
	}
	n.bySeq[seq], n.bytes = merged, n.bytes+len(merged)+noteOverhead
}

// apply returns the message of e with the headers of its note, if it has one.
func (n *notes) apply(e *backingqueue.Entry, with AttemptMarker) message.Message {
	m := e.Message
	if note := n.bySeq[e.Seq]; note != nil {
		m.Properties = with.Annotate(m.Properties, note)
	}
	return m
}

// drop forgets the note of one message.
func (n *notes) drop(seq uint64) {
	if note := n.bySeq[seq]; note != nil {
		n.bytes -= len(note) + noteOverhead
		delete(n.bySeq, seq)
	}
}

// removed forgets the notes of messages that leave the queue. For each range it walks either the range or the notes, whichever is shorter.
func (n *notes) removed(rs []backingqueue.Range) {
	for _, r := range rs {
		if len(n.bySeq) == 0 {
			return
		}
		if r.Last-r.First < uint64(len(n.bySeq)) {
			for seq := r.First; seq <= r.Last; seq++ {
				n.drop(seq)
			}
			continue
		}
		for seq := range n.bySeq {
			if r.First <= seq && seq <= r.Last {
				n.drop(seq)
			}
		}
	}
}
