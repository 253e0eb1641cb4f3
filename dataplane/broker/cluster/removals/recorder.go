package removals

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"warren/metadata/state"
)

const (
	// burst is how many removals in a row get entries of their own, for each actor in each virtual host. One more is allowed for each
	// refillEvery that passes.
	burst       = 100
	refillEvery = 10 * time.Minute
	// The removals beyond that limit are summarised after firstSummaryWait. While they go on, the wait doubles up to refillEvery.
	firstSummaryWait = 10 * time.Second
	// mostUsers is how many users have limits of their own. Further users share one limit in each virtual host, because a fleet of devices
	// may have a user for each device.
	mostUsers  = 30
	otherUsers = "other users"
)

// Entry is a removal, or a summary of several, as the history shows it. Queue is empty unless the entry is about one queue.
type Entry struct {
	At           time.Time
	VHost, Queue string
	Text         string
}

// Recorder records the removals of one node. Its methods may be called from any goroutine, and do not block. A nil Recorder records nothing.
type Recorder struct {
	log     *slog.Logger
	now     func() time.Time
	history func(Entry)

	mu       sync.Mutex
	accounts map[accountKey]*account
}

type accountKey struct{ vhost, actor string }

// account limits the entries of one actor in one virtual host.
type account struct {
	refilledAt  time.Time // when the actor has the whole burst again
	summaryWait time.Duration
	pending     *summary // nil if no removal waits to be summarised
}

// summary adds up the removals that got no entries of their own.
type summary struct {
	timer    *time.Timer
	removals int
	total    Count
	largest  Removal
	lastAt   time.Time
}

// NewRecorder returns a Recorder. now reads the cluster's clock. history adds an entry to the history, and may be nil.
func NewRecorder(log *slog.Logger, now func() time.Time, history func(Entry)) *Recorder {
	if history == nil {
		history = func(Entry) {}
	}
	return &Recorder{log: log, now: now, history: history, accounts: map[accountKey]*account{}}
}

// Record writes a removal to the log and the history, unless it is known to have removed nothing.
func (r *Recorder) Record(removal Removal) {
	if r == nil || removal.Count == (Count{}) {
		return
	}
	if removal.At.IsZero() {
		removal.At = r.now()
	}
	if !r.admit(removal) {
		return
	}
	r.log.Log(context.Background(), levelOf(removal.Kind), string(removal.Kind), removal.logFields()...)
	r.history(Entry{removal.At, removal.VHost, removal.Queue, removal.sentence()})
}

// RecordOutcome records a removal that was proposed to the metadata, according to the proposal's error. A refusal has removed nothing.
// After any other error, the command may still be executed.
func (r *Recorder) RecordOutcome(removal Removal, err error) {
	if _, refused := errors.AsType[*state.Error](err); !refused {
		removal.Unconfirmed = err != nil
		r.Record(removal)
	}
}

// levelOf returns the level of a removal in the log. An expiry is a warning, because nobody has asked for it.
func levelOf(kind Kind) slog.Level {
	if kind == QueueExpired {
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// admit reports whether a removal gets an entry of its own. If not, it adds the removal to the actor's next summary.
func (r *Recorder) admit(removal Removal) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	key, a := r.accountOf(removal, now)
	if a.refilledAt.Before(now) {
		a.refilledAt, a.summaryWait = now, firstSummaryWait
	}
	if a.refilledAt.Sub(now) <= (burst-1)*refillEvery {
		a.refilledAt = a.refilledAt.Add(refillEvery)
		return true
	}
	if a.pending == nil {
		a.pending = &summary{largest: removal, timer: time.AfterFunc(a.summaryWait, func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.summarise(key, a)
		})}
		a.summaryWait = min(2*a.summaryWait, refillEvery)
	}
	s := a.pending
	s.removals, s.total, s.lastAt = s.removals+1, s.total.Plus(removal.Count), removal.At
	if removal.Messages > s.largest.Messages {
		s.largest = removal
	}
	return false
}

// accountOf returns the account that a removal is charged to, and makes it if necessary. The caller holds mu.
func (r *Recorder) accountOf(removal Removal, now time.Time) (accountKey, *account) {
	key := accountKey{removal.VHost, removal.By.Name}
	if r.accounts[key] == nil && len(r.accounts) >= mostUsers {
		maps.DeleteFunc(r.accounts, func(_ accountKey, a *account) bool { return a.pending == nil && a.refilledAt.Before(now) })
		if len(r.accounts) >= mostUsers && key.actor != toolsName {
			key.actor = otherUsers
		}
	}
	r.accounts[key] = cmp.Or(r.accounts[key], &account{})
	return key, r.accounts[key]
}

// summarise writes an account's pending summary, if it has one. The caller holds mu.
func (r *Recorder) summarise(key accountKey, a *account) {
	s := a.pending
	if s == nil {
		return
	}
	a.pending = nil
	s.timer.Stop()
	fields := append([]any{"vhost", key.vhost, "removals", s.removals}, s.total.logFields()...)
	r.log.Info("further purges and deletions", append(fields, "by", key.actor, "largest", s.largest.sentence())...)
	// The entry has the time of the last removal, so that it is not shown to the users of a later virtual host of the same name.
	r.history(Entry{At: s.lastAt, VHost: key.vhost, Text: fmt.Sprintf("further purges and deletions by %s (%d) removed %s; the largest: %s",
		key.actor, s.removals, s.total.words(), s.largest.sentence())})
}

// Flush writes the pending summaries. A node calls it before it stops.
func (r *Recorder) Flush() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, a := range r.accounts {
		r.summarise(key, a)
	}
}
