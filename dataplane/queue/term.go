package queue

import (
	"fmt"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// state says whether this node is the queue's master, and how far its term, its period as master, has come.
type state uint8

const (
	idle      state = iota // this node is not the master
	gathering              // promoted, and waiting for the nodes to report their consumers and deliveries
	serving
	suspended // a planned move is under way
)

// term is the state that all parts of a Process share while this node is master: the Backing and its first error, the options and settings,
// the time, and the outputs so far.
type term struct {
	opt Options
	set Settings
	// now is the owner's time (SetTime), in milliseconds on the cluster's internal clock.
	now clock.Even

	b            Backing
	originTable  OriginTable
	epoch        uint64
	err          error // the Backing failed
	state        state
	tooFewInSync bool // too few members are synchronised (SetInSync); kept across terms

	// lastOp is the latest removal of this term, and stable the latest that counts as being on the disks of all copies.
	lastOp, stable Op
	// stableWithheld is the latest removal that all present copies have on disk, but that does not count as stable yet, because an absent
	// copy without it may still continue the queue (Process.withholdsAckRelease).
	stableWithheld Op
	restores       restores // open restores, which count the removals of their messages
	discarded      int      // dead letters made in this Flush; see Limits.FlushDiscards
	notes          notes    // headers that consumers have added to requeued messages
	retries        waitlist // messages that wait for a delayed retry
	order          order    // of the ready messages
	outs           []Output
}

// read returns a message, if it is there and can be read.
func (t *term) read(seq uint64) (e backingqueue.Entry, ok bool) {
	e, ok, err := t.b.Get(seq)
	if err != nil {
		t.fail("read a message", err)
		return e, false
	}
	return e, ok
}

// active reports whether this is an acting master whose Backing has not failed.
func (t *term) active() bool {
	return t.err == nil && (t.state == gathering || t.state == serving)
}

// mayDiscardNow reports whether this Flush may make another dead letter.
func (t *term) mayDiscardNow() bool {
	return !t.opt.checkReached("FlushDiscards", t.discarded >= t.opt.FlushDiscards)
}

// fail records err, unless it is nil, as the failure of the Backing that ends the term. Outputs that were not flushed
// yet never leave. what names the action that failed.
func (t *term) fail(what string, err error) {
	if err != nil && t.active() { // once the term has ended, the Backing refuses everything
		t.err = fmt.Errorf("queue process, epoch %d: %s: %w", t.epoch, what, err)
	}
}

// remove removes messages from the Backing for good, with their notes and retries, and counts those of open restores.
// The removal becomes lastOp.
func (t *term) remove(rs []backingqueue.Range, reason Reason) { t.removeAs(rs, reason, reason.cause()) }

// removeAs is remove with a cause that does not follow from the reason; see Backing.Remove.
func (t *term) removeAs(rs []backingqueue.Range, reason Reason, cause backingqueue.Cause) {
	if len(rs) == 0 || !t.active() {
		return
	}
	t.restores.countRemovals(rs, reason)
	t.notes.removed(rs)
	t.retries.remove(rs)
	t.order.removing(rs)
	if !t.active() { // the order has failed to read a message
		return
	}
	op, err := t.b.Remove(rs, reason, cause)
	if err != nil {
		t.fail("remove messages", err)
		return
	}
	t.lastOp = max(t.lastOp, op)
}

// barrierRanges returns a range without any message. Its removal is a barrier: once it is stable, so is everything that
// was broadcast before it.
func barrierRanges() []backingqueue.Range { return []backingqueue.Range{{}} }

// addRange adds seq to the ranges, growing the last where it can.
func addRange(rs []backingqueue.Range, seq uint64) []backingqueue.Range {
	if k := len(rs); k > 0 && rs[k-1].Last+1 == seq {
		rs[k-1].Last = seq
		return rs
	}
	return append(rs, backingqueue.Range{First: seq, Last: seq})
}

// Barrier is a point in the sequence of a master's changes, for which a caller can wait until it is on disk.
type Barrier struct {
	epoch uint64
	op    Op
}

// Barrier returns a point after all changes so far. Passed reports when those changes are stable.
func (t *term) Barrier() Barrier {
	t.remove(barrierRanges(), ReasonDropped)
	return Barrier{t.epoch, t.lastOp}
}

// isStored reports whether the changes up to op are on enough disks for the next step. Unless the queue needs a majority, those of the
// present copies suffice.
func (t *term) isStored(op Op) bool {
	return op <= t.stable || (!t.set.Majority && op <= t.stableWithheld)
}

// Passed reports whether all copies have on disk all changes before b. It fails with ErrIdle if the term has ended.
func (t *term) Passed(b Barrier) (bool, error) {
	if !t.active() || t.epoch != b.epoch {
		return false, ErrIdle
	}
	return t.stable >= b.op, nil
}
