package queue

import (
	"iter"

	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

// order decides which ready message is delivered, expires or is dropped next. It is a fifo, priorities or groups.
//
// An order is derived from the Backing and from what is taken (Process.taken), so it is never stored, and can be replaced between two
// Flushes. It may remember positions whose messages are gone or taken, and forgets such a position when it comes to a head.
type order interface {
	// load is called at the beginning of a Flush. The queue serves nothing while more is true.
	load() (more bool)
	// advance is called at the end of a Flush. due reports whether the order has work for another Flush, and undecided whether a ready
	// message that next does not return may become deliverable without any client's action.
	advance()
	due() bool
	undecided() bool
	// offered is the position below which all messages have had their chance of a delivery, once no consumer takes more.
	offered() uint64
	// close is called before the order is replaced.
	close()

	// stored adds a new message, and regain the lost messages that another copy has given back at their old positions.
	stored(seq uint64, m *message.Message)
	regain(rs []backingqueue.Range)
	// giveBack makes a message ready again in its old position, and requeueAtTail behind all messages that are there now. recallBehind puts
	// the latter into their old positions after all.
	giveBack(seq uint64)
	requeueAtTail(seq uint64)
	recallBehind()
	// removing is called before any messages are removed, and purged before a purge removes the ready ones up to the position last.
	// missingChanged is called when messages may have been lost.
	removing(rs []backingqueue.Range)
	purged(last uint64)
	missingChanged()

	// next returns the message to deliver, and victim the message that a full queue drops. excessiveBytes is the size of all ready messages and
	// retries if that exceeds the limit in bytes, and otherwise 0. A lane is a line of messages at whose head they expire, and head returns the
	// first message of one.
	next() (pick, bool)
	victim(excessiveBytes int64) (pick, bool)
	lanes() int
	head(lane int) (pick, bool)
	// take removes the message that was just picked from the ready ones, for a delivery or because the message is discarded.
	take(at pick, delivered bool)

	// reorders reports whether inTurn differs from the order of the positions. inTurn yields the positions in the order of their delivery,
	// and perhaps some whose messages are not ready. It is nil while that order is unknown.
	reorders() bool
	inTurn() iter.Seq[uint64]
}

// pick is a ready message that an order has chosen.
type pick struct {
	seq   uint64
	lane  int       // in a priority queue
	group *keyGroup // in a queue with groups
	again bool      // the message was given back
	// flood says that a victim was chosen for the length or the size of its group, and not for its age.
	flood bool
}

// chooseOrder gives the queue a new order, of the kind that its options and settings ask for.
func (r *ready) chooseOrder() {
	if r.order != nil {
		r.order.close()
	}
	switch {
	case r.opt.Priorities > 0:
		r.order = &priorities{defaultOrder: defaultOrder{r}, levels: make([]level, r.opt.Priorities)}
	case r.set.Groups.Key != nil && r.state != idle:
		r.order = newGroups(r)
	default:
		r.order = &fifo{defaultOrder: defaultOrder{r}}
	}
}

// defaultOrder provides the methods of an order that needs no work in the background.
type defaultOrder struct{ *ready }

func (defaultOrder) load() bool                      { return false }
func (defaultOrder) advance()                        {}
func (defaultOrder) due() bool                       { return false }
func (defaultOrder) undecided() bool                 { return false }
func (d defaultOrder) offered() uint64               { return d.b.Stats().NextSeq }
func (defaultOrder) close()                          {}
func (defaultOrder) stored(uint64, *message.Message) {}
func (defaultOrder) recallBehind()                   {}
func (defaultOrder) removing([]backingqueue.Range)   {}
func (defaultOrder) missingChanged()                 {}
func (defaultOrder) lanes() int                      { return 1 }
