package mirror

import (
	"errors"
	"fmt"
	"math"

	"warren/dataplane/gm"
	"warren/dataplane/storage/backingqueue"
)

// This file sends the master's operations to the ring in order. A publish that finds the ring full is refused and tried again, but other
// operations, such as removals, have already changed the local store. Those wait in the outbox until the ring has room.

// broadcastApplied broadcasts to the queue's other copies an operation that this copy has already applied, and that uses none of the ring's
// flow-control credit. n says how urgently the local store must make the operation durable. If the ring has no room, the operation waits in
// the outbox, a FIFO of deferred broadcasts.
func (r *Replica) broadcastApplied(class gm.Class, payload []byte, n durabilityNeed) error {
	return r.castDeferred(deferred{class: class, payload: payload, lsn: r.q.Last(), need: r.durable(n)})
}

// gatherSmallOp collects small, frequent operations for which nobody waits. For example, each dead letter opens and closes an origin. They
// are broadcast as one message before any other broadcast, at the next Flush, or when they reach Limits.GatherBytes.
func (r *Replica) gatherSmallOp(payload []byte) error {
	r.term.gathered = joinOps(r.term.gathered, payload)
	if !r.limits.NoteReached("GatherBytes", len(r.term.gathered) >= r.limits.GatherBytes) {
		return nil
	}
	return r.broadcastGathered()
}

// broadcastGathered broadcasts the operations that gatherSmallOp has collected, if there are any.
func (r *Replica) broadcastGathered() error {
	payload := r.term.gathered
	if payload == nil {
		return nil
	}
	r.term.gathered = nil
	return r.broadcastControl(payload)
}

// castDeferred broadcasts d behind all earlier operations. If the ring is full or others wait already, d joins the outbox. An
// outbox beyond its limit makes the copy fail.
func (r *Replica) castDeferred(d deferred) error {
	if err := r.broadcastGathered(); err != nil {
		return err
	}
	if len(r.term.outbox) == 0 {
		if full, err := r.send(d); err != nil || !full {
			return err
		}
	}
	if r.limits.NoteReached("OutboxOperations", len(r.term.outbox) >= r.limits.OutboxOperations) {
		return r.failed("broadcast", fmt.Errorf("%d operations wait: %w", len(r.term.outbox), gm.ErrWindowFull))
	}
	r.term.outbox = append(r.term.outbox, d)
	return nil
}

// send hands d to the ring, and notes what must be durable here before d counts as persisted. full reports that the ring had no
// room and has not taken d.
func (r *Replica) send(d deferred) (full bool, err error) {
	n, err := r.ring.Broadcast(d.class, d.payload)
	switch {
	case errors.Is(err, gm.ErrWindowFull):
		return true, nil
	case err != nil:
		return false, r.failed("broadcast", err)
	}
	if d.lazy {
		r.ring.MarkLazy(n)
	}
	r.term.last = n
	r.persist.push(r.self, n, d.lsn, d.need)
	return false, nil
}

// windowOpen is called when the ring has room again. It sends the outbox in order. Once the outbox is empty, confirms and joining mirrors
// that waited for an unsent operation wait for the newest broadcast instead, and the queue process may publish again.
func (r *Replica) windowOpen() error {
	t := &r.term
	for len(t.outbox) > 0 {
		if full, err := r.send(t.outbox[0]); err != nil || full {
			return err
		}
		t.outbox = t.outbox[1:]
	}
	t.outbox = nil
	t.sent()
	for m, j := range r.joiners {
		if j.number == unsentNumber {
			j.number = t.last
			r.joiners[m] = j
		}
	}
	if r.role != Master {
		return nil
	}
	if err := r.backfill(); err != nil { // before new publishes, whose confirms would have to wait for the backfill
		return err
	}
	t.events.WindowOpen()
	return nil
}

// unsentNumber stands for the ring's number of an operation that is still in the outbox.
const unsentNumber = math.MaxUint64

// deferred is a broadcast that may have to wait in the outbox. lsn is the store's last change when the operation was applied, and
// lazy lets the ring delay the operation to send it with others.
type deferred struct {
	class   gm.Class
	payload []byte
	lsn     backingqueue.LSN
	need    durabilityNeed
	lazy    bool
}
