package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"warren/ctl/admin"
	"warren/ctl/definitions/reconcile"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/clients/session"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// This file carries out the second and the third phase of "warren apply".

// applyChange names a run in the records of its losses.
const applyChange = "apply"

// finish does all that follows the commit of the first phase, and sets the report's outcome.
func (r *applyRun) finish(ctx context.Context) error {
	r.recordLosses(ctx, applyChange, r.importEffects)
	// The other nodes are awaited even if nothing has changed, since they may not have applied an earlier, interrupted run yet.
	if err := errors.Join(r.n.AwaitRoutes(ctx), r.n.AwaitRevocations(ctx)); err != nil {
		return err
	}
	if err := inBatches(r, r.Alterations, alterationsAtOnce, func(a reconcile.Alteration) error { return r.alter(ctx, a) }); err != nil {
		return err
	}
	if err := r.prune(ctx); err != nil {
		return err
	}
	if r.Report.Differs() {
		r.Report.Outcome = admin.ApplyApplied
		r.cfg.Log.Info("definitions applied", "node", r.cfg.Node, "by", admin.Actor(ctx), "owner", r.request.Owner,
			"added", r.Report.Added, "changed", r.Report.Changed, "removed", r.Report.Removed)
	}
	return nil
}

// inBatches calls step for all items, for size of them at a time, so that their changes share the writes of the metadata. It stops after the
// first batch with an error, and when another run has overtaken this one.
func inBatches[T any](r *applyRun, items []T, size int, step func(T) error) (err error) {
	checkCurrent := func() (err error) {
		r.n.View(func(s *state.State) { err = r.CheckCurrent(s) })
		return err
	}
	for batch := range slices.Chunk(items, size) {
		if err := checkCurrent(); err != nil {
			return err
		}
		var group errgroup.Group
		for _, item := range batch {
			group.Go(func() error { return step(item) })
		}
		if err := group.Wait(); err != nil {
			return err
		}
	}
	if len(items) == 0 {
		return nil
	}
	return checkCurrent() // the other run may have made its plan before the last batch
}

// alter changes one queue. Masters.Alter judges the change again, with the queue's present figures.
func (r *applyRun) alter(ctx context.Context, a reconcile.Alteration) error {
	plan, err := r.n.Masters.Alter(ctx, a.Queue, r.alterationOf(a))
	if err == nil && len(plan.Refusals) > 0 {
		err = errors.New(strings.Join(plan.Refusals, ". "))
	}
	if err != nil {
		return fmt.Errorf("alter queue '%s' in vhost '%s': %w", a.Queue.Name, a.Queue.Vhost, err)
	}
	r.recordAlteration(ctx, a.Queue.Vhost, plan)
	return nil
}

// prune carries out the third phase.
func (r *applyRun) prune(ctx context.Context) error {
	for i, step := range r.Removals {
		atOnce := alterationsAtOnce
		if _, ordered := step[0].(*state.ClearPolicy); ordered {
			atOnce = 1
		}
		var begun atomic.Bool
		err := inBatches(r, step, atOnce, func(c state.Command) error {
			begun.Store(true)
			return r.remove(ctx, c)
		})
		if begun.Load() { // some of the losses may have happened even if the step has failed
			r.recordLosses(context.WithoutCancel(ctx), applyChange, r.removalEffects[i])
		}
		if err != nil {
			return err
		}
	}
	err := r.proposeAtomically(ctx, r.Finish)
	if errors.Is(err, state.ErrNotFound) { // a part of the list has been replaced
		return reconcile.ErrOvertaken
	}
	return err
}

// remove carries out one command of the third phase. That its object is gone already is no error.
func (r *applyRun) remove(ctx context.Context, command state.Command) error {
	sessions, err := r.n.Sessions()
	if err != nil {
		return err
	}
	switch c := command.(type) {
	case *state.DeleteQueue:
		return r.deleteQueue(ctx, sessions, c.ID)
	case *state.DeleteExchange:
		return sessions.DeleteExchange(ctx, c, removalActor(ctx))
	}
	if _, err := r.n.Propose(ctx, command); !errors.Is(err, state.ErrNotFound) {
		return err
	}
	return nil
}

// deleteQueue deletes a queue, and leaves a tombstone. Unless its deletion is accepted as a loss, the queue's master checks that the queue has
// got neither messages nor consumers since the plan was judged.
func (r *applyRun) deleteQueue(ctx context.Context, sessions *session.Service, id uint64) error {
	var q *state.Queue
	r.n.View(func(s *state.State) { q, _ = s.QueueByID(id) })
	if q == nil {
		return nil
	}
	onlyIdle := !r.request.Accept.Covers(info.EffectDeletes, q.Name)
	_, _, err := sessions.DeleteQueue(ctx, q, session.Deletion{By: removalActor(ctx), IfEmpty: onlyIdle, IfUnused: onlyIdle})
	switch {
	case errors.Is(err, protocol.ErrInUse), errors.Is(err, protocol.ErrNotEmpty):
		return fmt.Errorf("queue '%s' in vhost '%s' was not pruned, because it has got messages or consumers during the run", q.Name, q.Vhost)
	case err != nil:
		return fmt.Errorf("prune queue '%s' in vhost '%s': %w", q.Name, q.Vhost, err)
	}
	return nil
}
