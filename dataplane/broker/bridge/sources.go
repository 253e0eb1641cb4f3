package bridge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// Sources records in the metadata where jobs (shovels and federation links) have declared queues, so that any node can empty those queues
// after an edit (metadata.md, Jobs).
type Sources struct {
	View func(func(*state.State))
	// Propose may be nil; nothing is remembered then.
	Propose func(context.Context, state.Command) (state.Result, error)
}

// sourceCheck is how often a job checks that its source is recorded, and repeats a record that has failed.
const sourceCheck = 30 * time.Second

// Record returns the job extended so that it records its source in the metadata before it runs. The record is removed when the job has been
// cleaned, that is, when its Clean has dealt with the queue at the source, unless inUse says that the current definition still uses that
// source.
func (s Sources) Record(j Job, p *state.Parameter, source state.JobSource, inUse func(*state.State) bool) Job {
	if j.Clean == nil || s.Propose == nil {
		return j
	}
	// note adds the record, or with cleaned removes it. It proposes nothing if the metadata already agree.
	note := func(ctx context.Context, cleaned bool) (err error) {
		due := false
		s.View(func(st *state.State) {
			now, exists := st.Parameter(p.Vhost, p.Component, p.Name)
			if !exists {
				return
			}
			recorded := slices.Contains(now.Sources, source)
			if cleaned {
				due = recorded && !inUse(st)
			} else {
				due = !recorded
			}
		})
		if due {
			_, err = s.Propose(ctx, &state.NoteSource{Vhost: p.Vhost, Component: p.Component, Name: p.Name, Source: source, Cleaned: cleaned})
		}
		return err
	}
	run := j.Run
	j.source, j.noteSource = source, note
	j.Run = func(ctx context.Context, progress *Progress) error {
		if err := note(ctx, false); errors.Is(err, state.ErrInvalid) {
			progress.Warn("only this node knows the queue at the source", err)
		} else if err != nil {
			return fmt.Errorf("note the source: %w", err)
		}
		var checking sync.WaitGroup
		defer checking.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		checking.Go(func() {
			for retry.Sleep(ctx, sourceCheck) {
				_ = note(ctx, false) // the next round repeats it
			}
		})
		return run(ctx, progress)
	}
	return j
}

// sourceKey names the source of a job.
type sourceKey struct {
	Key
	source state.JobSource
}

// CleanOrphans runs the Clean of jobs that have ended but whose sources are still recorded, for instance because their node has
// died. It skips the sources that this node is cleaning already. Call it before the Set that starts the jobs' successors.
func (r *Runner) CleanOrphans(ended []Job) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, j := range ended {
		if r.end || j.Clean == nil || j.HoldReason != "" || r.sources[sourceKey{j.Key, j.source}] > 0 {
			continue
		}
		_, succeeded := r.jobs[j.Key] // a successor with the same key runs on this node
		now := r.newRunning(j, func() {})
		ended := func() {}
		var before chan struct{}
		if !succeeded {
			before, ended = r.lineUpBehindPredecessor(j.Key)
		}
		r.all.Go(func() {
			if before != nil {
				<-before
			}
			r.clean(now, ended)
		})
	}
}

// claimSource records a job's source before the job waits for its predecessor. The predecessor may leave its queue to this
// job and drop its own record, and another edit may end this job before it has run.
func (r *Runner) claimSource(now *running) {
	if now.noteSource != nil {
		ctx, cancel := context.WithTimeout(r.life, cleanTimeout)
		defer cancel()
		_ = now.noteSource(ctx, false) // its Run tries again, and reports a failure
	}
}

// releaseSource removes the record of a job's source after its Clean has ended.
func (r *Runner) releaseSource(now *running) {
	if now.noteSource != nil && r.life.Err() == nil {
		ctx, cancel := context.WithTimeout(r.life, cleanTimeout)
		defer cancel()
		_ = now.noteSource(ctx, true) // if this fails, a later CleanOrphans finds nothing to clean
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	key := sourceKey{now.Key, now.source}
	r.sources[key]--
	if r.sources[key] == 0 {
		delete(r.sources, key)
	}
}
