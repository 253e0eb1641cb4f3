package queuehost

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"warren/dataplane/door/outgoing"
	"warren/dataplane/mirror/snapshot"
	"warren/dataplane/queue"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// This file is the master's side of an operator's search for messages (package messageadmin). A search proceeds in steps, each of which
// reads a part of the queue and returns the matching messages, its hits. The horizon is the end of the queue at the first step, so that a
// search ends even while publishers go on.

const (
	callSearch = "queue.search"
	callSettle = "queue.settle"
)

var (
	errUnsettled = errors.New("the queue is changing its master, or does not serve at present")
	errUnleased  = errors.New("its master is out of touch with other nodes, and may have been replaced")
)

// Search performs one step of an operator's search for messages, at the node of the queue's master.
func (r Remote) Search(ctx context.Context, node string, step *selection.Step) (found selection.StepResult, err error) {
	err = r.ask(ctx, node, callSearch, step, &found)
	return found, err
}

// storeReading is a read session on a master's store. It runs outside the queue's actor, so that the queue goes on serving its clients. Its
// horizon fixes which messages it covers.
type storeReading struct {
	selection.Copy
	c       *queueCopy
	store   backingqueue.Queue
	horizon selection.SearchBound
	release func()
	// leased says that the master held its leases when the horizon was fixed, so no successor can have confirmed a message.
	leased bool
	// recoverable is how many lost messages could still return at that moment. Such a message may return at a position that the reading has
	// already passed.
	recoverable int
	// barrier shows when all messages that a request moves are stored on all copies. The request's batches share it, because a barrier for
	// each batch would also wait for the removals of the earlier batches. The actor owns it.
	barrier queue.Barrier
}

// read begins a reading of the queue whose master is on this node. It waits for room in memory for one step, and fixes the
// horizon: the messages that the queue has now. The caller must call end.
func (s Server) read(ctx context.Context, id uint64) (*storeReading, error) {
	c, err := s.copy(id)
	if err != nil {
		return nil, err
	}
	release, err := c.host.cfg.Pools.Forwarded.Lease(ctx, selection.StepBytes, "peeks", outgoing.ReservationTimeout)
	if err != nil {
		return nil, err
	}
	r, err := ask(ctx, c, func() (*storeReading, error) {
		if c.replica == nil || !c.process.IsActingMaster() {
			return nil, queue.ErrIdle
		}
		store := c.replica.Store()
		stats, epochs := store.Stats(), snapshot.EpochsOf(c.replica)
		return &storeReading{
			Copy: selection.Copy{
				Cursor: store.Cursor(), EpochOf: epochs.Of, Arrivals: slices.Clone(c.replica.Arrivals()), Stream: c.q.Type == state.Stream,
				Calendar: c.calendar(),
			},
			c: c, store: store, release: release, leased: c.leases.held(), recoverable: c.RecoverableCount(),
			horizon: selection.SearchBound{Queue: id, End: max(stats.NextSeq, 1), Epoch: c.q.Epoch, Time: c.process.Now(), Messages: stats.Messages},
		}, nil
	})
	if err != nil {
		release()
	}
	return r, err
}

func (r *storeReading) end() {
	r.Cursor.Release()
	r.release()
}

// isStillValid reports whether the data that was read really is the queue's content. It is not if the store was closed meanwhile, which makes it
// look empty, or was damaged, which leaves gaps. It is called by the actor.
func (r *storeReading) isStillValid() bool {
	c := r.c
	return c.replica != nil && c.replica.Store() == r.store && c.process.IsActingMaster() && c.q.Epoch == r.horizon.Epoch && !c.damage.reported.Load()
}

// masterServes reports whether the reading is valid and the process knows which messages consumers hold (CanLend). It is called by the actor.
func (r *storeReading) masterServes() bool {
	return r.isStillValid() && r.c.process.CanLend() && !r.c.replica.Blocked()
}

// search answers callSearch with one step of a search. If the master cannot do that now, the answer's RetryReason says why, and the
// caller tries again.
func (s Server) search(ctx context.Context, step selection.Step) (selection.StepResult, error) {
	r, err := s.read(ctx, step.Queue)
	if err != nil {
		return selection.StepResult{RetryReason: err.Error()}, nil
	}
	defer r.end()
	if !r.leased {
		return selection.StepResult{RetryReason: errUnleased.Error()}, nil
	}
	found, err := r.scan(ctx, &step)
	if err != nil {
		return selection.StepResult{RetryReason: err.Error()}, nil
	}
	return found, nil
}

// scan does one step of a search outside the actor, by position or in the order of delivery. The actor then adds the state of each
// hit.
func (r *storeReading) scan(ctx context.Context, step *selection.Step) (found selection.StepResult, err error) {
	var turn []uint64
	first := step.Horizon.End == 0
	step.Horizon = cmp.Or(step.Horizon, r.horizon)
	if step.InDeliveryOrder { // InDeliveryOrder asks for the order of delivery instead of that of positions
		if turn, err = ask(ctx, r.c, func() ([]uint64, error) { return r.turn(step, first) }); err != nil {
			return found, err
		}
	}
	if step.InDeliveryOrder {
		found, err = r.ScanInDeliveryOrder(step, turn)
	} else {
		found, err = r.Scan(step)
	}
	if err != nil {
		return found, err
	}
	return ask(ctx, r.c, r.withStates(found, step.Select.After+1))
}

// turn returns the positions of the step's next messages in the order of delivery. If the first step finds that the queue delivers in the
// order of positions anyway, it clears step.InDeliveryOrder instead. It is called by the actor.
func (r *storeReading) turn(step *selection.Step, first bool) ([]uint64, error) {
	p := r.c.process
	if !r.masterServes() {
		return nil, errUnsettled
	}
	step.InDeliveryOrder = !first || p.Reorders()
	if !step.InDeliveryOrder {
		return nil, nil
	}
	turn, known := p.DeliveryOrder(step.Horizon.End, step.Skip, min(step.Select.Limit, selection.StepMessages))
	if !known {
		return nil, errUnsettled
	}
	return turn, nil
}

// withStates returns the function with which the actor completes a step that began at the position from. The function checks that
// the reading is still valid, and adds each hit's state and count of returns.
func (r *storeReading) withStates(found selection.StepResult, from uint64) func() (selection.StepResult, error) {
	return func() (selection.StepResult, error) {
		// The reader of an exchange's history must wait while other copies are searched for a lost message, because a new binding gets the
		// history only once. The argument false limits that wait to searchWait.
		if c := r.c; !r.isStillValid() || (state.IsHistoryQueue(c.q.Name) && !c.readerMaySkip(from, math.MaxUint64, false)) {
			return found, errUnsettled
		}
		found.Recoverable = max(r.recoverable, r.c.RecoverableCount())
		for i := range found.Hits {
			hit, returns := &found.Hits[i], 0
			hit.State, returns = r.c.process.StateOf(hit.Seq)
			if hit.Content != nil {
				hit.Content.Returns = returns
			}
		}
		return found, nil
	}
}
