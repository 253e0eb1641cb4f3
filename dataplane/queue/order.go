package queue

import (
	"iter"

	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

// order decides which ready message is delivered, expires or is dropped next. It is a fifo or, in a priority queue, priorities.
//
// An order is derived from the Backing and from what is taken (Process.taken), so it is never stored, and can be replaced between two
// Flushes. It may remember positions whose messages are gone or taken, and forgets such a position when it comes to a head.
type order interface {
	// load is called at the beginning of a Flush. The queue serves nothing while more is true.
	load() (more bool)

	// stored adds a new message, and regain the lost messages that another copy has given back at their old positions.
	stored(seq uint64, m *message.Message)
	regain(rs []backingqueue.Range)
	// giveBack makes a message ready again in its old position, and requeueAtTail behind all messages that are there now. recallBehind puts
	// the latter into their old positions after all.
	giveBack(seq uint64)
	requeueAtTail(seq uint64)
	recallBehind()
	// purged forgets all ready messages, because a purge removes those up to the position last.
	purged(last uint64)

	// next returns the message to deliver. A lane is a line of messages at whose head they expire, and head returns the first message of
	// one. Neither method reads a message.
	next() (pick, bool)
	lanes() int
	head(lane int) (pick, bool)
	// take removes the message that next or head has just returned from the ready ones.
	take(pick)

	// reorders reports whether inTurn differs from the order of the positions. inTurn yields the positions in the order of their delivery,
	// and perhaps some whose messages are not ready. It is nil while that order is unknown.
	reorders() bool
	inTurn() iter.Seq[uint64]
}

// pick is a ready message that an order has chosen.
type pick struct {
	seq   uint64
	lane  int
	again bool // the message was given back
}

// chooseOrder gives the queue the order that its options ask for.
func (r *ready) chooseOrder() {
	if r.opt.Priorities > 0 {
		r.order = &priorities{ready: r, levels: make([]level, r.opt.Priorities)}
	} else {
		r.order = &fifo{ready: r}
	}
}
