package shelves

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/removed"
	"warren/metadata/base/clock"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file leads a search from queue to queue.

const (
	// batchQueues is the most queues in one selection.QueueBatch.
	batchQueues = 256
	// longestSkew is the most by which the clocks of two nodes are expected to differ.
	longestSkew = 2 * time.Second
)

// Guard is what a search needs of its caller.
type Guard interface {
	// MayRead returns why the user may not read the messages that a queue has removed. isEarlier is set if the queue was deleted, or has
	// another name now.
	MayRead(ctx context.Context, name string, isEarlier bool) error
	// StillHeld returns those of some positions, which are ascending, whose messages a queue's master holds.
	StillHeld(ctx context.Context, q *state.Queue, epoch uint64, seqs []uint64) ([]uint64, error)
}

// Search is a search through removed messages. All its state is in the cursor that each step returns, so the next step may be done by
// another Search. One goroutine uses it.
type Search struct {
	*panel
	request selection.Search
	guard   Guard
	at      selection.RemovedCursor
	tag     uint64           // see selection.ClusterTag
	when    removed.Interval // the asked time; From is 0 if the request sets no limit
	// forReplay bounds each page by its bytes, even if the search itself reads no content.
	forReplay bool
	// clocksBehind is by how much the slowest clock of the nodes was behind the beginning of the search.
	clocksBehind time.Duration
}

// Search begins a search, or continues it at r.From. r.Removed must be set.
func (c *Cluster) Search(ctx context.Context, r selection.Search, guard Guard) (*Search, error) {
	if err := c.RefuseIfDisabled(); err != nil {
		return nil, err
	}
	s := &Search{panel: c.newPanel(r.From.Silent), request: r, guard: guard, at: r.From}
	c.cfg.View(func(st *state.State) { s.tag = selection.ClusterTag(st.ClusterID()) })
	if s.at.Began != 0 {
		return s, s.resolveTimes(s.at.Began)
	}
	if err := s.resolveTimes(c.cfg.Clock.Time()); err != nil {
		return nil, err
	}
	answers, err := s.surveyAll(ctx)
	if err != nil {
		return nil, err
	}
	s.at.Began, s.clocksBehind = latestTime(answers)
	if s.guard.MayRead(ctx, r.Queue, true) == nil { // the estimate includes the earlier queues
		for _, a := range answers {
			s.at.Total = max(s.at.Total, a.body.Messages)
		}
	}
	s.at.Batch = s.batchOf(ctx, answers)
	return s, cmp.Or(s.resolveTimes(s.at.Began), s.refuseIfNothingIsKnown())
}

// latestTime returns a time that no removal so far has passed, whichever master's clock has dated it, and by how much the slowest clock
// is behind that time.
func latestTime(answers []answer[surveyAnswer]) (latest clock.Even, behind time.Duration) {
	slowest := removed.Forever
	for _, a := range answers {
		latest, slowest = max(latest, a.body.Now, a.body.Newest), min(slowest, a.body.Now)
	}
	return latest, time.Duration(latest.Sub(slowest)) * time.Millisecond
}

// awaitClocks waits until all nodes date their removals later than a time that the slowest clock was so far behind.
func awaitClocks(ctx context.Context, behind time.Duration) {
	retry.Sleep(ctx, min(behind, longestSkew)+2*time.Millisecond)
}

// resolveTimes sets the asked time for a search that has begun at the time now.
func (s *Search) resolveTimes(now clock.Even) error {
	of, calendar := s.request.Removed, s.cfg.Clock.Calendar()
	since, until := of.Since.Resolve(now, calendar), cmp.Or(of.Until.Resolve(now, calendar), removed.Forever)
	text := func(t clock.Even) string { return calendar.Real(t).Time().UTC().Format(time.RFC3339) }
	switch {
	case since > until:
		return door.Errorf(door.PreconditionFailed, "since (%s) is later than until (%s); swap them, or give dates", text(since),
			text(until))
	case since > now.Add(selection.ClockTolerance.Milliseconds()):
		return door.Errorf(door.PreconditionFailed, "since (%s) lies in the future; the cluster's time is %s", text(since), text(now))
	}
	s.when = removed.Interval{From: since, Until: min(until, now)}
	return nil
}

func (s *Search) surveyAll(ctx context.Context) ([]answer[surveyAnswer], error) {
	r := surveyRequest{
		Of: queueName{s.request.VHost, s.request.Queue}, After: s.at.BatchAfter, Causes: s.request.Removed.Causes, When: s.when,
	}
	return askAll[surveyAnswer](ctx, s.panel, callSurvey, r)
}

// batchOf merges the queues that the nodes have named with those of the metadata, and keeps the ones that the user may read. A queue
// without removed messages belongs to the batch too, since its removals may be unknown.
func (s *Search) batchOf(ctx context.Context, answers []answer[surveyAnswer]) *selection.QueueBatch {
	found, last := map[uint64]selection.BatchQueue{}, uint64(math.MaxUint64)
	for _, a := range answers {
		for _, q := range a.body.Queues {
			found[uint64(q.ID)] = selection.BatchQueue{ID: uint64(q.ID), Name: q.Name, MayHave: true}
		}
		if len(a.body.Queues) == batchQueues {
			last = min(last, uint64(a.body.Queues[batchQueues-1].ID))
		}
	}
	s.cfg.View(func(st *state.State) {
		if s.request.Queue != "" {
			if q, exists := st.Queue(s.request.VHost, s.request.Queue); exists { // its notes may have its name from before an undeletion
				found[q.ID] = selection.BatchQueue{ID: q.ID, Name: q.Name, MayHave: true}
			}
			return
		}
		for _, q := range st.VhostQueues(s.request.VHost) {
			if mayHave := found[q.ID].MayHave; mayHave || q.MayKeepRemoved() {
				found[q.ID] = selection.BatchQueue{ID: q.ID, Name: q.Name, MayHave: mayHave}
			}
		}
	})
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(found)), func(id uint64) bool { return id <= s.at.BatchAfter || id > last })
	if len(ids) > batchQueues {
		ids, last = ids[:batchQueues], ids[batchQueues-1]
	}
	batch := &selection.QueueBatch{}
	if last != math.MaxUint64 {
		batch.Last = last
	}
	for _, id := range ids {
		if _, err := s.open(ctx, found[id]); err == nil {
			batch.Queues = append(batch.Queues, found[id])
		}
	}
	return batch
}

// refuseIfNothingIsKnown refuses a search for a name that is probably misspelt.
func (s *Search) refuseIfNothingIsKnown() error {
	r, exists := &s.request, false
	s.cfg.View(func(st *state.State) { _, exists = st.Vhost(r.VHost) })
	switch {
	case len(s.at.Batch.Queues) > 0 || len(s.silent) > 0:
	case r.Queue != "":
		return door.Errorf(door.NotFound, "no queue '%s' in vhost '%s', and no removed messages of an earlier one", r.Queue, r.VHost)
	case !exists:
		return door.Errorf(door.NotFound, "no vhost '%s', and no removed messages of an earlier one", r.VHost)
	}
	return nil
}

// record returns the record of a queue, or nil if the queue was deleted.
func (c *Cluster) record(id uint64) (q *state.Queue) {
	c.cfg.View(func(st *state.State) { q, _ = st.QueueByID(id) })
	return q
}

// open checks that the user may read a queue's removed messages, and returns the queue's record, if it has one.
func (s *Search) open(ctx context.Context, of selection.BatchQueue) (*state.Queue, error) {
	q := s.record(of.ID)
	if q == nil {
		return nil, s.guard.MayRead(ctx, of.Name, true)
	}
	return q, s.guard.MayRead(ctx, q.Name, q.Name != of.Name)
}

// Next does one step. The result has hits or a tally of at most limit messages, unless limit is 0. The page is nil if the step has not
// looked at any messages.
func (s *Search) Next(ctx context.Context, limit int) (found selection.StepResult, p *Page, err error) {
	if s.at.Batch == nil {
		answers, err := s.surveyAll(ctx)
		if err != nil {
			return found, nil, err
		}
		s.at.Batch = s.batchOf(ctx, answers)
	}
	progress := &selection.RemovedProgress{}
	i := slices.IndexFunc(s.at.Batch.Queues, func(q selection.BatchQueue) bool { return q.MayHave && q.ID >= s.at.After.Queue })
	if i >= 0 {
		progress.Queue = s.at.Batch.Queues[i]
		found, p, err = s.searchPage(ctx, progress.Queue, limit, &progress.Caveats)
	}
	if isLast := limit > 0 && len(found.Hits)+found.Tally.Messages >= limit; err == nil && (i < 0 || isLast) {
		err = s.AddUnknown(ctx, &progress.Caveats)
	}
	if i < 0 {
		found.Done, s.at.BatchAfter, s.at.Batch = s.at.Batch.Last == 0, s.at.Batch.Last, nil
	}
	s.at.Silent = s.silent
	progress.Next, found.Removed = s.at, progress
	found.Horizon = selection.SearchBound{Queue: progress.Queue.ID + s.tag, Time: s.at.Began, Messages: s.at.Total}
	return found, p, err
}
