package messageadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/door"
	"warren/dataplane/queue/selection"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file carries out one order in a loop: a step of the search finds hits, router.go chooses their targets, and the queue's master moves
// or deletes them in batches. The status counts each message as Done, Skipped (gone, or held by somebody else), Failed (it stays in the
// queue) or Uncertain (an attempt got no answer, so the outcome is unknown).

// fewestHits is the minimum number of messages that a step searches for, even if fewer are wanted, because the first ones may be unable to
// move.
const fewestHits = 256

var errStillKept = errors.New("the deleted messages are still kept")

// run carries out one order of an operator. It has the queue's master find the selected messages, and then move or delete exactly those.
type run struct {
	s             *Service
	up            Incarnation
	order         selection.TaskRequest
	q             *state.Queue
	by            Operator
	began         time.Time
	until         time.Time // zero: no limit
	publishStatus func(selection.Task)
	replay        *replay // nil unless the run replays removed messages
	release       func()  // ends the claim of a replay

	status           selection.Task
	troubles         map[uint64]*targetTrouble // by the ID of the target queue
	survey           survey                    // the targets' room, measured for each batch; once in a dry run
	targetsWithExits []string                  // the targets whose dead letters take room that other targets may share
	nextBatchAt      time.Time                 // when the rate limit allows the next batch
	startRecorded    bool

	recoverable int // messages that a disk has lost and another copy may bring back; the highest count of any step
}

// chosen is a message with its target, which is nil for a deletion.
type chosen struct {
	*selection.Hit
	to *state.Queue
}

// asPublish reports whether the order moves its messages like a client that gets them, in the order of delivery, and publishes them to the
// default exchange.
func (r *run) asPublish() bool { return r.order.Destination != nil && r.order.Destination.AsPublish }

// carryOut does all that the order asks for.
func (r *run) carryOut(ctx context.Context) error {
	defer r.release()
	if r.replay != nil {
		return passing(r.searchAndReplay(ctx))
	}
	err := r.searchAndApply(ctx)
	if t := &r.status; r.order.ForGood && !t.DryRun && t.Done+t.Uncertain > 0 { // also after a cancellation
		_, errOfForget := r.s.Forget(r.up.Context, selection.Forget{VHost: r.q.Vhost, Queue: r.q.Name, Implied: true}, r.by)
		if errOfForget != nil {
			return fmt.Errorf("%w; erase them with 'warren messages forget' (%v)", errStillKept, errOfForget)
		}
	}
	return err
}

// runToEnd runs the order to its end, and then records and reports the final status.
func (r *run) runToEnd(ctx context.Context) error {
	err, t := r.carryOut(ctx), &r.status
	if r.recoverable > 0 {
		t.AddCause(r.recoverable, "not examined: the queue lacks them, and another copy may still bring them back")
	}
	note := ""
	switch refusal, refused := errors.AsType[*door.Error](err); {
	case err == nil:
		t.State = selection.Finished
	case errors.Is(context.Cause(ctx), errCancelled) && !errors.Is(err, errStillKept):
		t.State = selection.Cancelled
	case r.up.Context.Err() != nil:
		t.State, note = selection.Aborted, fmt.Sprintf("node %s has stopped serving", t.Node)
	case refused:
		t.State, note = selection.Aborted, refusal.Text
	default:
		t.State, note = selection.Aborted, err.Error()
	}
	changed, outcome := t.Done+t.Uncertain > 0, fmt.Sprintf("%s: %s", t.State, t.Summary())
	switch {
	case t.DryRun:
	case changed && r.order.Destination == nil:
		r.by.Deleted(removals.Removal{
			Kind: removals.MessagesDeleted, VHost: r.q.Vhost, Queue: r.q.Name, Detail: outcome,
			Count: removals.Count{Messages: uint64(t.Done), Incomplete: t.Uncertain > 0},
		})
	case changed || r.startRecorded:
		r.recordInHistory(outcome)
	}
	r.reportProgress(note)
	return err
}

// recordInHistory writes the task and its outcome to the log and to the operator's history.
func (r *run) recordInHistory(outcome string) {
	what := fmt.Sprintf("deletion of messages from queue '%s'", r.q.Name)
	if dest := r.order.Destination; r.replay != nil {
		what = fmt.Sprintf("replay of the removed messages of queue '%s' to '%s'", r.q.Name, dest.To)
	} else if dest != nil && dest.To != "" {
		what = fmt.Sprintf("move of messages from queue '%s' to '%s'", r.q.Name, dest.To)
	} else if dest != nil {
		what = fmt.Sprintf("move of messages from queue '%s' back to their sources", r.q.Name)
	}
	r.s.cfg.Log.Info("operator's task on messages", "queue", r.q.Name, "vhost", r.q.Vhost, "by", r.by.Name, "detail", what+" "+outcome)
	r.by.Record(fmt.Sprintf("%s by %s %s", what, r.by.Name, outcome))
}

// reportProgress publishes the task's progress, with a note.
func (r *run) reportProgress(note string) {
	t := r.status
	// The beginning of a task that lasts is recorded, in case this node dies before it can record the end.
	if !r.startRecorded && !t.DryRun && t.State == selection.Running && time.Since(r.began) >= announceAfter {
		r.startRecorded = true
		r.recordInHistory("began")
	}
	t.Note, t.Causes, t.Caveats.Unknown = note, slices.Clone(t.Causes), slices.Clone(t.Caveats.Unknown)
	r.publishStatus(t)
}

// nextBatchSize returns how many messages the next batch may have. Messages that cannot move do not count towards the order's limit.
func (r *run) nextBatchSize() int {
	t, most := &r.status, selection.StepMessages
	used := t.Done + t.Uncertain
	switch {
	case r.replay != nil: // a second replay goes on behind the messages of the first
	case !r.asPublish():
		used += t.Skipped
	case r.order.Destination.To != "": // the later messages have the same destination
		used += t.Failed
	}
	if r.order.Select.Limit > 0 {
		most = min(most, r.order.Select.Limit-used)
	}
	if r.order.Rate > 0 && !t.DryRun {
		most = min(most, max(r.order.Rate/4, 1)) // a quarter of a second's worth
	}
	if !r.until.IsZero() && time.Now().After(r.until) {
		return 0
	}
	return most
}

// searchAndApply searches the queue step by step, and moves or deletes the hits of each step, until the search ends or the order's limit is reached.
func (r *run) searchAndApply(ctx context.Context) error {
	step := selection.Step{Queue: r.q.ID, Select: r.order.Select, Detail: selection.Positions, InDeliveryOrder: r.asPublish()}
	// Without a named destination, messages go back to their sources, which their records of dead-lettering name.
	if r.order.Destination != nil && r.order.Destination.To == "" {
		step.Detail = selection.Deaths
	}
	t, matched := &r.status, 0
	for r.nextBatchSize() > 0 {
		step.Select.Limit, step.Skip = max(r.nextBatchSize(), fewestHits), 0
		// A search in the order of delivery (InDeliveryOrder) begins at the queue's head in each step. So it skips the messages that have stayed
		// there: those that failed and, in a dry run, also those that count as done.
		if step.InDeliveryOrder && t.DryRun {
			step.Skip = t.Failed + t.Done
		} else if step.InDeliveryOrder {
			step.Skip = t.Failed
		}
		found, err := r.s.step(ctx, r.q, &step, taskWait, r.reportProgress)
		if err != nil {
			return err
		}
		t.Total, matched = found.Horizon.Messages, matched+len(found.Hits)
		t.MoreAsText += found.MoreAsText
		r.recoverable = max(r.recoverable, found.Recoverable)
		if err := r.applyToHits(ctx, &found); err != nil {
			return err
		}
		if found.Done {
			if missing := len(step.Select.IDs) - matched; missing > 0 {
				t.Skipped += missing
				t.AddCause(missing, "not in the queue, or ruled out by another condition")
			}
			break
		}
	}
	return nil
}

// applyToHits moves or deletes the messages that a step has found, batch by batch. Messages that the master has not processed are chosen again,
// because things may have changed meanwhile: their target may have turned out to be full or silent, or the user may have lost a permission.
func (r *run) applyToHits(ctx context.Context, found *selection.StepResult) error {
	before, open := r.status.Examined, make([]chosen, len(found.Hits))
	for i := range open {
		open[i].Hit = &found.Hits[i]
	}
	for len(open) > 0 && r.nextBatchSize() > 0 {
		if err := r.await(ctx); err != nil {
			return err
		}
		router, err := r.newRouter(ctx)
		if err != nil {
			return err
		}
		batch := make([]chosen, 0, min(len(open), r.nextBatchSize()))
		for most := r.nextBatchSize(); len(open) > 0 && len(batch) < most; open = open[1:] {
			c, goes := r.chooseTarget(ctx, open[0].Hit, router)
			if router.pause > 0 { // the next message has to wait for room in its target
				break
			}
			if goes {
				batch = append(batch, c)
			} else {
				most = r.nextBatchSize() // the message may have counted towards the order's limit
			}
		}
		var undone []chosen
		if r.order.DryRun {
			r.status.Done += len(batch)
		} else if err := r.s.changeUnlessSealed(func() (err error) { undone, err = r.apply(ctx, batch, router); return err }); err != nil {
			return err
		} else if len(undone) > 0 {
			open = append(undone, open...)
		}
		// Progress within a step is estimated from the share of its hits that are done.
		r.status.Examined = before + found.Examined*(len(found.Hits)-len(open))/len(found.Hits)
		r.reportProgress("")
		if router.pause > 0 {
			retry.Sleep(ctx, router.pause)
		}
	}
	r.status.Examined = before + found.Examined
	r.reportProgress("")
	return ctx.Err()
}

// apply moves, deletes or replays a batch, and returns the messages that it has not begun.
func (r *run) apply(ctx context.Context, batch []chosen, router *router) (undone []chosen, _ error) {
	if r.replay != nil {
		return nil, r.replayBatch(ctx, batch, router)
	}
	return r.settleAtMaster(ctx, batch, router)
}

// await waits for the rate limit, and for the end of an alarm. A quota holds up a replay but not a move, because a move adds no bytes,
// and is how dead letters that fill the quota get to their consumers.
func (r *run) await(ctx context.Context) error {
	if wait := time.Until(r.nextBatchAt); wait > 0 {
		retry.Sleep(ctx, wait)
	}
	for r.order.Destination != nil && !r.order.DryRun && ctx.Err() == nil {
		why := r.s.cfg.Alarm()
		if why == "" && r.replay != nil {
			why = r.s.cfg.Quota(r.q.Vhost)
		}
		if why == "" {
			break
		}
		r.reportProgress("publishers are blocked: " + why)
		retry.Sleep(ctx, pause)
	}
	return ctx.Err()
}

// chooseTarget finds the target of a message, and reports whether the message goes into the batch. One that does not is counted in the status.
func (r *run) chooseTarget(ctx context.Context, hit *selection.Hit, router *router) (c chosen, goes bool) {
	c.Hit = hit
	switch {
	case r.asPublish() && hit.State != selection.Ready:
		return c, false
	case r.order.DryRun && hit.State > selection.Delayed: // in a real run, the master decides this when it processes the message
		r.countFate(c, map[selection.State]selection.Outcome{
			selection.Held: selection.WasHeld, selection.Leaving: selection.WasLeaving, selection.Moving: selection.WasLeaving,
			selection.Gone: selection.WasGone,
		}[hit.State], false)
		return c, false
	case r.order.Destination == nil:
		return c, true
	}
	var obstacle string
	c.to, obstacle = router.route(ctx, hit)
	if obstacle != "" {
		r.status.Failed++
		r.status.AddCause(1, obstacle)
	}
	return c, obstacle == ""
}

// settleAtMaster has the master move or delete a batch. It repeats the batch until a master has answered for each message that may have been in
// flight, and returns the messages that were not begun. A cancellation waits for the current attempt, so that the counts are right.
func (r *run) settleAtMaster(ctx context.Context, all []chosen, router *router) (undone []chosen, _ error) {
	r.nextBatchAt = time.Now()
	for again := false; len(all) > 0; {
		b := router.batch(all)
		var settled selection.BatchResult
		err := r.s.atMaster(ctx, r.q, taskWait, r.reportProgress, func(master string) (_ string, err error) {
			ctx, cancel := context.WithTimeout(r.up.Context, stepTimeout)
			defer cancel()
			b.IsRetry = again
			settled, err = r.s.cfg.Masters.Settle(ctx, master, b)
			again = again || err != nil
			return settled.RetryReason, err
		})
		if err != nil {
			if again {
				r.status.Uncertain += len(b.Seqs)
				r.status.AddCause(len(b.Seqs), "under way when the task ended")
			}
			return nil, err
		}
		for i, fate := range settled.Outcomes {
			r.countFate(all[i], fate, again)
		}
		if r.order.Rate > 0 {
			r.nextBatchAt = r.nextBatchAt.Add(time.Duration(len(settled.Outcomes)) * time.Second / time.Duration(r.order.Rate))
		}
		all = all[len(settled.Outcomes):]
		if !again {
			break
		}
	}
	return all, nil
}

// countFate records a message's outcome in the status. again says that an earlier attempt got no answer.
func (r *run) countFate(c chosen, fate selection.Outcome, again bool) {
	t := &r.status
	counter, cause := &t.Failed, ""
	switch {
	case fate == selection.Removed:
		t.Done++
		return
	case again && fate == selection.WasGone:
		counter, cause = &t.Uncertain, fmt.Sprintf("gone after a failover: %sd, unless a consumer was faster", t.Verb)
	case again && c.to != nil && (fate == selection.WasHeld || fate == selection.WasLeaving):
		counter, cause = &t.Uncertain, "taken by somebody else after a failover; the target may have a copy"
	case fate == selection.WasGone:
		counter, cause = &t.Skipped, "gone meanwhile"
	case fate == selection.WasHeld:
		counter, cause = &t.Skipped, selection.HeldByConsumer
	case fate == selection.WasLeaving:
		counter, cause = &t.Skipped, "on the way to another queue already"
	case fate == selection.Malformed:
		cause = "the properties cannot be read"
	default:
		cause = r.recordTargetFailure(c, fate)
	}
	*counter++
	t.AddCause(1, cause)
}
