package messageadmin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/queues/messageadmin/shelves"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// This file replays removed messages. A replay is a run like a move, with the same checks of permissions and room. But its messages come
// from the nodes' shelves, and this node publishes them as an import does.

// replay is the state of a run that replays.
type replay struct {
	search *shelves.Search
	page   *shelves.Page // has the hits that the run is working on
}

// prepareReplay validates an order to replay, and returns its run.
func (s *Service) prepareReplay(ctx context.Context, o selection.TaskRequest, by Operator) (*run, error) {
	g, err := s.openRemoved(ctx, o.VHost, o.Queue)
	if err != nil {
		return nil, err
	}
	source, missing := s.queue(o.VHost, o.Queue)
	if missing != nil {
		source = &state.Queue{Vhost: o.VHost, Name: o.Queue} // only earlier queues had the name
	}
	to := o.Queue
	if o.Destination != nil {
		to = cmp.Or(o.Destination.To, to)
	}
	o.Destination = &selection.Destination{To: to}
	r, err := s.newRun(o, source, by)
	if err != nil {
		return nil, err
	}
	r.status.Verb, r.status.To = "replay", to
	if err := cmp.Or(s.cfg.Shelves.RefuseIfDisabled(), s.refuseAmbiguousSelection(source, &o.Select), r.refuseReplay(ctx)); err != nil {
		return nil, err
	}
	g.timeout, g.waits, r.replay = taskWait, r.reportProgress, &replay{}
	if r.replay.search, err = s.cfg.Shelves.SearchForReplay(ctx, o, g); err == nil && !o.DryRun {
		r.release, err = r.replay.search.Claim(ctx)
	}
	return r, passing(err)
}

// refuseReplay returns why no message could be replayed.
func (r *run) refuseReplay(ctx context.Context) error {
	source, to := r.q, r.status.To
	if p := rights.FromContext(ctx); p != nil {
		if err := r.up.MayPublish(p, source.Vhost, &message.Message{RoutingKey: to}); err != nil {
			return err
		}
	}
	_, missing := r.s.queue(source.Vhost, to)
	switch {
	case source.Name == "":
		return door.Errorf(door.PreconditionFailed, "a replay needs the name of a queue")
	case takesNoPublish(to):
		return door.Errorf(door.PreconditionFailed, "queue '%s' is the broker's own; name another target with --to", to)
	case missing != nil && to == source.Name:
		return door.Errorf(door.NotFound,
			"no queue '%s' in vhost '%s' to replay into; undelete or declare it, or name another target with --to", to, source.Vhost)
	case missing != nil:
		return missing
	case source.ID != 0 && source.Status == state.QueueDown:
		return errDown(source)
	case r.order.DryRun:
		return nil
	}
	return r.s.refuseIfSealed()
}

// searchAndReplay replays the selected messages page by page, until the search ends or the order's limit is reached.
func (r *run) searchAndReplay(ctx context.Context) error {
	t, matched := &r.status, 0
	for done := false; !done; {
		if r.nextBatchSize() <= 0 {
			return r.replay.search.AddUnknown(ctx, &t.Caveats)
		}
		found, page, err := r.replay.search.Next(ctx, 0)
		if err != nil {
			return err
		}
		done, matched, r.replay.page = found.Done, matched+len(found.Hits), page
		t.Total, t.MoreAsText = max(found.Horizon.Messages, t.Examined+found.Examined), t.MoreAsText+found.MoreAsText
		t.Caveats.Merge(&found.Removed.Caveats)
		if err := r.skipReplayed(ctx, &found); err != nil {
			return err
		}
		if err := r.applyToHits(ctx, &found); err != nil {
			return err
		}
	}
	t.Total = t.Examined
	if missing := len(r.order.Select.IDs) - matched; missing > 0 {
		t.Skipped += missing
		t.AddCause(missing, "not among the removed messages, or ruled out by another condition")
	} else if missing == 0 && matched > 0 { // no other message was wanted
		t.Caveats = selection.Caveats{}
	}
	return nil
}

// skipReplayed takes the messages out of a step's hits that an earlier replay has brought back, unless the order wants them again.
func (r *run) skipReplayed(ctx context.Context, found *selection.StepResult) error {
	if r.order.Again || len(found.Hits) == 0 {
		return nil
	}
	replayed, err := r.replay.page.Replayed(ctx, found.Hits)
	if len(replayed) > 0 {
		found.Hits = slices.DeleteFunc(found.Hits, func(hit selection.Hit) bool { return replayed[hit.Seq] })
		r.status.Skipped += len(replayed)
		r.status.AddCause(len(replayed), selection.ReplayedBefore)
	}
	return err
}

// replayBatch publishes a batch, waits for the confirms, and marks the confirmed messages as replayed. Once it has begun to publish, a
// cancellation waits for it, so that the counts and the marks are right.
func (r *run) replayBatch(ctx context.Context, batch []chosen, router *router) error {
	r.nextBatchAt = time.Now()
	if r.order.Rate > 0 {
		r.nextBatchAt = r.nextBatchAt.Add(time.Duration(len(batch)) * time.Second / time.Duration(r.order.Rate))
	}
	batch, messages, err := r.fetch(ctx, batch, router)
	if err != nil || len(batch) == 0 {
		return err
	}
	refused, err := publish(r.up.Context, r.up, backingqueue.ID(batch[0].to.ID), messages, !r.order.AllowOverflow)
	if err != nil {
		r.status.Uncertain += len(batch)
		r.status.AddCause(len(batch), "not confirmed when the task ended; the target may have them, and another replay would double those")
		return fmt.Errorf("queue '%s' has not confirmed: %w", r.status.To, err)
	}
	var confirmed []uint64
	for i, c := range batch {
		if _, isRefused := slices.BinarySearch(refused, i); isRefused {
			r.countFate(c, r.whyRefused(c.to), false)
		} else {
			confirmed = append(confirmed, c.Seq)
		}
	}
	r.status.Done += len(confirmed)
	return r.replay.page.MarkReplayed(r.up.Context, confirmed)
}

// whyRefused returns the outcome of a message that a target has not confirmed. A refusal does not say why.
func (r *run) whyRefused(target *state.Queue) selection.Outcome {
	if now, err := r.s.queue(target.Vhost, target.Name); err != nil || now.ID != target.ID {
		return selection.TargetDeleted
	}
	return selection.Refused
}

// fetch reads the messages of a batch, and returns those that can be published, as a client would publish them now. It counts the others.
func (r *run) fetch(ctx context.Context, batch []chosen, router *router) (ready []chosen, messages []message.Message, _ error) {
	seqs := make([]uint64, len(batch))
	for i, c := range batch {
		seqs[i] = c.Seq
	}
	hits, unreadable, err := r.replay.page.Fetch(ctx, seqs)
	if err != nil {
		return nil, nil, err
	}
	t, dest, now := &r.status, router.destination(), r.s.cfg.Clock.Time()
	for _, c := range batch {
		if len(hits) == 0 || hits[0].Seq != c.Seq {
			if _, isDamaged := slices.BinarySearch(unreadable, c.Seq); isDamaged {
				t.Failed++
				t.AddCause(1, "damaged on each node that has them")
			} else {
				t.Skipped++
				t.AddCause(1, "no longer kept by a node that answers")
			}
			continue
		}
		m, err := hits[0].Content.AsPublished(now, r.s.cfg.MaxMessageSize)
		if hits = hits[1:]; err == nil {
			m, err = dest.Rewrite(m, false, now)
		}
		if err != nil {
			t.Failed++
			t.AddCause(1, err.Error())
			continue
		}
		ready, messages = append(ready, c), append(messages, m)
	}
	return ready, messages, nil
}
