package adopt

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/field"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// This file keeps the account of a move. The record is the adoption's entry in the metadata. The sweep follows the cutover: it moves the
// messages that are left at the source while the destination already serves the clients.

// queueTimeout is how long a move waits for a queue that is down or has a consumer, before it goes on without it.
const queueTimeout = 20 * time.Second

// attemptPauses are the pauses after failed attempts that consumed messages and requeued them. Each such attempt counts against a delivery
// limit, so only one more follows the last pause.
var attemptPauses = []time.Duration{time.Second, 10 * time.Second}

// Ledger records the progress of one move of a virtual host, with a tally for each queue. The mover (or worker) is the node that moves the
// messages. It writes the ledger, from which the operator's account is built. The methods may be called from any goroutine.
type Ledger struct {
	wake chan struct{} // capacity 1; tells the sweep to begin at once

	mu       sync.Mutex
	toWarren bool
	whole    bool // this ledger has seen the move from its start
	queues   map[string]*tally
	progress time.Time // when a message was last moved, or a queue counted
	retries  int       // how many retries operators have requested
	complete uint64    // version of the record under which every queue was found empty or given up
	unseen   error     // errNodesUnreachable, as of the last audit
	delays   delays    // as of the last audit
	notes    []string
	faults   []string

	stateAtTakeover *parameter.Adoption // the adoption's state when this mover took over; nil if it did not take over

	sweeping bool // the destination serves the clients
	reported bool // an operator has received the complete report
	// earlier holds the results that the record had when this worker began, and those of the moves that are older than the ledger in
	// former.
	earlier   []result
	former    *Ledger // the previous move's ledger, if no operator has received its report
	uncounted bool    // former was dropped before its cutover, and its destination has yet to be counted
}

// tally is one queue's part of the ledger: how far its messages have come.
type tally struct {
	queue // from the last listing
	retries
	sourceLosses
	arrivals

	found, moved, left uint64      // counted at the source in all, arrived, and still ready at the source
	hidden             uint64      // messages left that no consumer can get; see audit
	awaitsCopy         bool        // a copy that is away may still restore messages, as of the last audit
	checkpoint         *checkpoint // how far a stream was copied; nil if the streams must be compared
	size               int         // the estimated message size; 0 if unknown
	atLastDelivery     bool        // the last run saw a message that one more requeue would drop
	seen               bool        // a worker that took over has examined the queue; see applyTakeover
	headMayHaveMoved   bool        // the queue's oldest messages may have moved
	countedInSweep     bool        // counted after the clients had left, so no client has emptied the queue since
	lastConsumed       time.Time   // when the worker last consumed from it
	used               time.Time   // when the worker last kept it from expiring
}

// retries say whether and when a queue that has failed is tried again.
type retries struct {
	problem  error // of the last attempt
	since    time.Time
	attempts int // failed attempts that requeued messages, since the last progress
	next     time.Time
	// skipped means that the move does not wait for the queue. halted means that the queue is not retried either, until the operator asks
	// or its destination has room.
	skipped, halted bool
	nearLimit       bool // a requeued message is near its delivery limit; see reservedRequeues
	capacity        int  // the destination's length when it was full; 0 if it never was
}

func newLedger() *Ledger { return &Ledger{wake: make(chan struct{}, 1), queues: map[string]*tally{}} }

func (l *Ledger) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// begin is called for each new version of the record. It resets the ledger for a new move, or when messages begin to flow
// the other way. On its first call it takes over the results in the record's report.
func (l *Ledger) begin(a parameter.Adoption) {
	newMove, sweeping := a.Phase == parameter.Preparing, a.Phase == parameter.Settled
	// Before the switch, messages flow away from the cluster that serves the clients. After it, the rest flow towards that cluster. Here
	// says that Warren serves them.
	toWarren := a.Here == sweeping
	l.locked(func() {
		if l.progress.IsZero() {
			l.toWarren, l.reported, l.earlier = a.Report.ToWarren, a.Report.Shown, slices.Clone(a.Report.Queues)
		}
		if newMove || toWarren != l.toWarren {
			l.keepUnreported(sweeping)
			l.toWarren, l.whole, l.queues, l.notes, l.faults = toWarren, newMove, map[string]*tally{}, nil, nil
			l.delays, l.unseen, l.stateAtTakeover = nil, nil, nil
		}
		l.sweeping, l.progress = sweeping, time.Now()
	})
}

// begun reports whether begin was called, so that this mover has worked on the adoption before.
func (l *Ledger) begun() (begun bool) {
	l.locked(func() { begun = !l.progress.IsZero() })
	return begun
}

// list records which queues the source has. The tally of a deleted queue is removed, or its remaining counts are zeroed. Without figures,
// the known sizes and policies are kept.
func (l *Ledger) list(all []queue, figures bool) {
	l.locked(func() {
		gone := maps.Clone(l.queues)
		for _, q := range all {
			delete(gone, q.Name)
			t := l.queues[q.Name]
			if t == nil {
				t = &tally{queue: q}
				l.queues[q.Name] = t
			}
			if figures {
				t.queue = q
				t.updateLosses()
			}
			if q.Bytes > 0 && q.Messages > 0 {
				t.size = max(t.size, int(q.Bytes/q.Messages), 1)
			}
		}
		for name, t := range gone {
			// A queue with an expiry that has vanished while it still held messages, after the clients had left, has lost those messages.
			t.expired = t.expired || (t.countedInSweep && t.left > 0 && t.isMovable() && t.has("expires"))
			t.left, t.hidden, t.problem, t.Messages = 0, 0, nil, 0
			if t.found == 0 && t.movesOrIsCopied() && !t.expired {
				delete(l.queues, name)
			}
		}
	})
}

// update changes a queue's tally, and returns a copy of it.
func (l *Ledger) update(name string, f func(*tally)) (t tally) {
	l.locked(func() {
		if l.queues[name] == nil {
			l.queues[name] = &tally{queue: queue{Name: name}}
		}
		f(l.queues[name])
		t = *l.queues[name]
	})
	return t
}

// tally returns a copy of a queue's tally, and creates the tally if there is none.
func (l *Ledger) tally(name string) tally { return l.update(name, func(*tally) {}) }

// listedQueues are the source's queues, as they were listed last.
func (l *Ledger) listedQueues() (all []queue) {
	l.locked(func() {
		for _, name := range slices.Sorted(maps.Keys(l.queues)) {
			all = append(all, l.queues[name].queue)
		}
	})
	return all
}

// counted notes that a queue has n ready messages at the source, and returns its tally.
func (l *Ledger) counted(name string, n uint32) tally {
	return l.update(name, func(t *tally) {
		if t.nearLimit && uint64(n) < t.left { // somebody has taken the oldest message
			t.nearLimit, t.halted = false, false
		}
		t.left, t.found, l.progress = uint64(n), max(t.found, t.moved+uint64(n)), time.Now()
	})
}

// moved notes that n messages of a queue have arrived, which also clears its failures.
func (l *Ledger) moved(name string, n int) {
	l.update(name, func(t *tally) {
		t.moved, t.left, t.attempts = t.moved+uint64(n), t.left-min(t.left, uint64(n)), 0
		t.hidden -= min(t.hidden, uint64(n))
		t.problem, t.halted, t.nearLimit, l.progress = nil, false, false, time.Now()
	})
}

// recordEmptied notes that a queue was emptied, or found empty.
func (l *Ledger) recordEmptied(name string) {
	l.update(name, func(t *tally) { t.problem, t.attempts, t.skipped, t.halted = nil, 0, false, false })
}

// note adds a line to the account, once.
func (l *Ledger) note(text string) {
	l.locked(func() {
		if !slices.Contains(l.notes, text) {
			l.notes = append(l.notes, text)
		}
	})
}

// attemptError is the failure of an attempt that had already consumed messages from the source.
type attemptError struct{ error }

// Unwrap returns the cause.
func (e attemptError) Unwrap() error { return e.error }

// failed notes why a queue does not move, and reports whether the move goes on without it.
func (l *Ledger) failed(name string, err error) (skipped bool) {
	return l.update(name, func(t *tally) {
		if t.problem == nil {
			t.since = time.Now()
		}
		t.problem = err
		var stuck *bridge.StuckError
		switch {
		case !errors.As(err, new(attemptError)): // nothing was consumed, so further attempts cost no deliveries
			t.skipped = t.skipped || time.Since(t.since) > queueTimeout
		case t.attempts >= len(attemptPauses), t.mustStopRetrying(), errors.As(err, &stuck) && lasting(stuck.Cause, t.queue):
			t.skipped, t.halted = true, true
			t.attempts++
		default:
			t.next = time.Now().Add(attemptPauses[t.attempts])
			t.attempts++
		}
	}).skipped
}

// lasting reports whether the destination will refuse a message again until somebody does something.
func lasting(cause error, q queue) bool {
	return errors.Is(cause, field.ErrUnsendable) || amqpclient.HasReplyCode(cause, door.PreconditionFailed) || amqpclient.HasReplyCode(cause, door.AccessRefused) ||
		errors.Is(cause, bridge.ErrNacked) && q.rejectsWhenFull()
}

// partlyMoved returns the queues whose oldest messages may have moved. ok is false if another node began the move, so that the list may be
// incomplete.
func (l *Ledger) partlyMoved() (all []string, ok bool) {
	l.locked(func() {
		for name, t := range l.queues {
			if t.headMayHaveMoved {
				all = append(all, name)
			}
		}
		ok = l.whole
	})
	return all, ok
}

// idleFor is the time since a message was last moved, a queue counted, or a phase begun.
func (l *Ledger) idleFor() (d time.Duration) {
	l.locked(func() { d = time.Since(l.progress) })
	return d
}

// open begins a sweep over all queues. awaited says that the account is not yet complete for this version of the record.
// done marks it as complete, unless messages are left or an operator has asked for a retry meanwhile.
func (l *Ledger) open(version uint64) (awaited bool, done func()) {
	var retries int
	l.locked(func() { awaited, retries = l.complete != version, l.retries })
	return awaited, func() {
		if !l.allDrained() {
			return
		}
		l.locked(func() {
			if retries == l.retries {
				l.complete = version
			}
		})
	}
}

// allDrained reports whether every queue was found empty, or was given up.
func (l *Ledger) allDrained() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.queues {
		if t.left > 0 && !t.skipped {
			return false
		}
	}
	return true
}

// row returns a queue's line in the account. risk names the risk that the operator must accept because messages of the queue stay behind or
// were dropped.
func (t *tally) row() (row info.QueueMoveCounts, risk string) {
	if !t.movesOrIsCopied() {
		row = info.QueueMoveCounts{Queue: t.Name, Found: t.Messages, Left: t.Messages, Stays: true}
		switch {
		case t.awaitsCopy:
			row.Problem = bridge.ErrAwaitsCopy.Error()
		case state.IsHoldingQueue(t.Name):
			row.Problem = "they are delayed, and follow when they are due"
		case ownedByLink(t.Name):
			row.Problem, risk = "they wait for a shovel or a federation link", "links"
		default:
			row.Problem, risk = "exclusive and auto-delete queues do not move", "temporary-queues"
		}
		return row, risk
	}
	left := t.left + t.hidden
	row = info.QueueMoveCounts{Queue: t.Name, Found: max(t.found, t.moved+left), Moved: t.moved - t.missing, Left: left}
	switch {
	case t.problem != nil:
		row.Problem = t.problemText()
	case t.awaitsCopy:
		row.Problem = bridge.ErrAwaitsCopy.Error()
	case t.hidden > 0 && t.isStream():
		row.Problem = "the other cluster's stream lacks them: they were not copied, or it has removed them since; a shovel can copy them"
	case t.hidden > 0:
		row.Problem = "no consumer can get them: a client holds them, or they are dead letters that wait for their target"
	case t.capacity > 0 && t.left > 0:
		row.Problem = "it is full in the other cluster; its messages follow as there is room"
	}
	switch r, _ := t.result(); {
	case r.Risks == "":
	case row.Problem != "" || left > 0:
		row.Problem = strings.TrimPrefix(row.Problem+"; "+r.Reason, "; ")
	default:
		row.Problem, risk = r.Reason, r.Risks
	}
	return row, risk
}

// Answer fills in the ledger's part of a node's answer about an adoption. If v asks for a retry, it also releases the halted queues and
// wakes the sweep.
func (l *Ledger) Answer(v admin.AdoptionVersion, out *admin.NodeAdoption) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if v.Retry {
		l.complete, l.retries = 0, l.retries+1
		for _, t := range l.queues {
			// A queue near its delivery limit stays halted unless the operator accepts the risk of another requeue.
			t.nearLimit = t.nearLimit && !v.RiskDeliveries
			t.halted, t.next, t.capacity = t.halted && t.nearLimit, time.Time{}, 0
		}
		select {
		case l.wake <- struct{}{}:
		default:
		}
	}
	out.Complete, out.Notes, out.Faults = l.complete == v.Version && v.Version != 0, slices.Clone(l.notes), slices.Clone(l.faults)
	out.Risks = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(l.queues)) {
		t := l.queues[name]
		out.Left += t.left + t.hidden
		if t.skipped && t.problem != nil && out.Problem == "" {
			out.Problem = fmt.Sprintf("queue '%s' cannot move: %s", name, t.problemText())
		}
		if !v.Account || !t.movesOrIsCopied() && t.Messages == 0 && !t.awaitsCopy {
			continue
		}
		row, risk := t.row()
		out.Queues = append(out.Queues, row)
		if risk != "" {
			out.Risks[name] = risk
		}
	}
	if v.Account {
		out.Queues = append(out.Queues, l.delays.rows()...)
		out.Notes = slices.Concat(out.Notes, l.delays.notes(), l.vanishedNotes())
		if l.unseen != nil {
			out.Notes = append(out.Notes, l.unseen.Error())
		}
		l.addResults(out)
		l.reported = l.reported || out.Complete
	}
	if out.Problem == "" && len(l.faults) > 0 {
		out.Problem = l.faults[0]
	}
}

// vanishedNotes returns a note on the messages that were counted, but were neither moved nor are still at the source. The note lists the
// possible causes, because the source does not report the actual one.
func (l *Ledger) vanishedNotes() []string {
	gone := filterMap(slices.Sorted(maps.Keys(l.queues)), func(name string) (string, bool) {
		t := l.queues[name]
		n := t.found - min(t.found, t.moved+t.left+t.hidden+t.droppedAtDeliveryLimit+t.damaged)
		return fmt.Sprintf("%s (%d)", name, n), n > 0 && t.isMovable()
	})
	if len(gone) == 0 {
		return nil
	}
	return []string{"messages that were found, but are neither moved nor left, expired at their source, or a limit, " +
		"a consumer, a deletion or the failure of a node removed them there: " + listNames(gone)}
}
