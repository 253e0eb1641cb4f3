package bridge

import (
	"context"
	"sync"
	"sync/atomic"

	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// A job is held while it must not move messages: while a restore or an adoption fills the queues that the job reads, or while an operator
// has sealed the cluster, which closes it to clients. Package protected decides which jobs are held. A held job is shown as terminated,
// with the reason, and starts again when the hold ends.

// hold carries the current value of Job.HoldReason, the reason why a job must not run, to the job's goroutine.
type hold struct {
	changed    chan struct{} // has a buffer of one
	mu         sync.Mutex
	reason     string
	jobStopped atomic.Bool // the job has stopped, and waits to be released
}

func newHold(reason string) *hold { return &hold{changed: make(chan struct{}, 1), reason: reason} }

// set changes the reason, and signals changed if it differs. An empty reason releases the job.
func (h *hold) set(reason string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if reason == h.reason {
		return
	}
	h.reason = reason
	select {
	case h.changed <- struct{}{}:
	default:
	}
}

// take returns the current reason and clears the signal changed, so that the next signal means a later change.
func (h *hold) take() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	select {
	case <-h.changed:
	default:
	}
	return h.reason
}

// awaitRelease waits until the job is no longer held. It returns false if ctx has ended.
func (now *running) awaitRelease(ctx context.Context) bool {
	defer now.hold.jobStopped.Store(false)
	for reason := now.hold.take(); reason != ""; reason = now.hold.take() {
		now.hold.jobStopped.Store(true)
		now.progress.log.Warn("shovel, link or adoption is held back", "reason", reason)
		now.progress.change(func(s *Status) { s.State, s.Reason, s.From, s.To = Terminated, reason, "", "" })
		if !retry.SleepOr(ctx, forever, now.hold.changed) {
			return false
		}
		now.progress.change(func(s *Status) { s.State, s.Reason = Starting, "" })
	}
	return ctx.Err() == nil
}

// AllHeld reports whether all jobs of a kind have ended their attempts, and wait for a hold to end. The node asks before it reports that a
// seal is enforced.
func (r *Runner) AllHeld(kind string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, now := range r.jobs {
		if key.Kind == kind && !now.hold.jobStopped.Load() {
			return false
		}
	}
	return true
}

// HeldIfRestored returns the job, or a stand-in if a restore has held the job's parameter until an operator starts it (state.Parameter.Held).
// The stand-in only shows its status. It has no Clean, because the job's queue at the other broker may still belong to the original cluster,
// and must survive an edit or a deletion here. Its version differs, so the real job replaces the stand-in when the hold ends.
func (j Job) HeldIfRestored(p *state.Parameter) Job {
	if !p.Held {
		return j
	}
	return Job{Key: j.Key, Version: "held " + j.Version, Details: j.Details, HoldReason: RestoredReason}
}

// RestoredReason is the reason in the status of a job that HeldIfRestored has held.
const RestoredReason = "it is held since a restore, because it would take messages from another broker; 'rabbitmqctl start_held' starts it"
