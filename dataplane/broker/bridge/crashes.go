package bridge

import (
	"context"
	"fmt"
	"runtime/debug"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/metadata/base/clock"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// A job (a shovel, federation link or adoption) that crashes its node would be taken over by one node after the other, and crash them all.
// This file delays such a job (metadata.md, Jobs).
const (
	// steadyAfter is how long a job has to run until the deaths of its earlier nodes are forgotten.
	steadyAfter = 2 * time.Minute
	// After pauseFrom of its nodes have died in a row, a job waits for firstPause, and after each further death four times as long. After
	// stopFrom deaths it waits for an operator.
	pauseFrom  = 3
	stopFrom   = 6
	firstPause = time.Minute

	forever = 1 << 62
)

// ProgressRecorder records in the cluster's metadata that a job has begun or runs steadily, so that the deaths of its nodes can be
// counted.
type ProgressRecorder func(context.Context, *state.NoteProgress) error

// NewProgressNote returns an empty progress note for the job that a runtime parameter defines, in the parameter's current version and term.
func NewProgressNote(p *state.Parameter) *state.NoteProgress {
	return &state.NoteProgress{Vhost: p.Vhost, Component: p.Component, Name: p.Name, Version: p.Version, Term: p.Term}
}

// WithHistory returns the job with the history of its earlier nodes from the metadata. If the last of them was declared down and may still
// be running the job, the job first waits for the duration doubt, so that two nodes do not run it at once. If nodes have died while they
// ran it, delayAfterCrashes delays it.
func (j Job) WithHistory(p *state.Parameter, doubt time.Duration, note ProgressRecorder) Job {
	if p.PreviousRunnerMayRun {
		j.StartDelay = doubt
	}
	j.crashes = p.Crashes
	j.report = func(ctx context.Context, steady bool) error {
		n := NewProgressNote(p)
		n.Began, n.Steady = !steady, steady
		return note(ctx, n)
	}
	return j
}

// delayAfterCrashes delays a job under which several nodes in a row have died, because the job may be the cause. It then records that
// the job begins, and after steadyAfter that it is steady. It returns false if ctx has ended.
func (r *Runner) delayAfterCrashes(ctx context.Context, now *running) bool {
	if now.crashes == 0 {
		return true
	}
	if now.crashes >= pauseFrom {
		wait, until := time.Duration(forever), "it stays stopped until you restart it"
		if now.crashes < stopFrom {
			wait = firstPause << (2 * (now.crashes - pauseFrom))
			until = fmt.Sprintf("it waits for %s, or until you restart it", clock.Words(wait))
		}
		reason := fmt.Sprintf("%d nodes in a row died while they ran it, so %s", now.crashes, until)
		now.progress.log.Error("shovel, link or adoption is held back", "reason", reason)
		now.progress.change(func(s *Status) { s.State, s.Reason = Terminated, reason })
		if !retry.SleepOr(ctx, wait, now.again) { // an operator's restart ends the wait
			return false
		}
	}
	report := func(steady bool) {
		for now.report(ctx, steady) != nil && retry.Sleep(ctx, time.Second) {
			now.progress.log.Debug("could not note the progress of a job; trying again")
		}
	}
	now.onTrial.Store(true)
	report(false)
	r.all.Go(func() {
		if retry.Sleep(ctx, steadyAfter) {
			report(true)
			now.onTrial.Store(false)
		}
	})
	return ctx.Err() == nil
}

// ForgetCrashes records as steady each job that has begun on this node after deaths of earlier nodes. The node calls it when an orderly
// stop begins, which shows that those jobs have not crashed it. If all nodes stop at once, the last ones find no majority to record their
// stops, and the cluster takes each for a death. Without this call, a few quick restarts of the cluster would hold a job back.
func (r *Runner) ForgetCrashes(ctx context.Context) error {
	var reports errgroup.Group
	r.mu.Lock()
	for _, now := range r.jobs {
		if now.onTrial.Load() {
			reports.Go(func() error { return now.report(ctx, true) })
		}
	}
	r.mu.Unlock()
	return reports.Wait()
}

// attempt runs a job once. A panic fails the attempt instead of crashing the node.
func (now *running) attempt(ctx context.Context) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("internal error: %v", cause)
			now.progress.log.Error("shovel, link or adoption failed", "error", fmt.Sprint(cause), "stack", string(debug.Stack()))
		}
	}()
	return now.Run(ctx, &now.progress)
}
