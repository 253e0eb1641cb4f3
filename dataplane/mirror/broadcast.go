package mirror

import (
	"errors"
	"fmt"
	"math"

	"warren/dataplane/backingqueue"
	"warren/dataplane/gm"
)

// cast broadcasts an operation that was applied here and needs no credit; n: what must be durable
// before it counts as persisted. If even that does not fit now it waits, in order, for WindowOpen.
func (r *Replica) cast(class gm.Class, payload []byte, n need) error {
	return r.castDeferred(deferred{class: class, payload: payload, lsn: r.q.Last(), need: r.durable(n)})
}

// gather is tell for operations that come by the hundred, and for which nobody waits: each dead letter opens and closes an
// origin. They leave as one message, before any other broadcast or with the next Flush.
func (r *Replica) gather(payload []byte) error {
	r.term.gathered = joinOps(r.term.gathered, payload)
	if !r.limits.Hit("GatherBytes", len(r.term.gathered) >= r.limits.GatherBytes) {
		return nil
	}
	return r.tellGathered()
}

func (r *Replica) tellGathered() error {
	payload := r.term.gathered
	if payload == nil {
		return nil
	}
	r.term.gathered = nil
	return r.tell(payload)
}

func (r *Replica) castDeferred(d deferred) error {
	if err := r.tellGathered(); err != nil {
		return err
	}
	if len(r.term.outbox) == 0 {
		if full, err := r.send(d); err != nil || !full {
			return err
		}
	}
	if r.limits.Hit("OutboxOperations", len(r.term.outbox) >= r.limits.OutboxOperations) {
		return r.failed("broadcast", fmt.Errorf("%d operations wait: %w", len(r.term.outbox), gm.ErrWindowFull))
	}
	r.term.outbox = append(r.term.outbox, d)
	return nil
}

func (r *Replica) send(d deferred) (full bool, err error) {
	n, err := r.ring.Broadcast(d.class, d.payload)
	switch {
	case errors.Is(err, gm.ErrWindowFull):
		return true, nil
	case err != nil:
		return false, r.failed("broadcast", err)
	}
	if d.lazy {
		r.ring.Lazy(n)
	}
	r.term.last = n
	r.persist.push(r.self, n, d.lsn, d.need)
	return false, nil
}

// windowOpen sends what waits, and then lets the queue process go on.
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
	if r.role == Master {
		t.events.WindowOpen()
	}
	return nil
}

// unsentNumber stands for the number of an operation in the outbox.
const unsentNumber = math.MaxUint64

// deferred is a broadcast that waits for the window.
type deferred struct {
	class   gm.Class
	payload []byte
	lsn     backingqueue.LSN
	need    need
	lazy    bool
}
