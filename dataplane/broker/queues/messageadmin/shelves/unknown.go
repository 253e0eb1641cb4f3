package shelves

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/removed"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// This file decides for which times a search cannot vouch, and why (docs/design/removed-messages.md, Unknown is not none).

// AddUnknown adds what the search may have missed in its present batch of queues. Only the nodes count that have answered all steps so far.
func (s *Search) AddUnknown(ctx context.Context, to *selection.Caveats) error {
	if s.at.Batch == nil {
		return nil
	}
	queues, r := s.at.Batch.Queues, coverageRequest{Causes: s.request.Removed.Causes}
	for _, q := range queues {
		r.Queues = append(r.Queues, q.ID)
	}
	answers, err := askAll[[]queueCoverage](ctx, s.panel, callCoverage, r)
	if err != nil {
		return err
	}
	all := inquiry{
		causes: r.Causes, when: s.when, began: s.at.Began, elapsed: max(0, s.cfg.Clock.Time().Sub(s.at.Began)), silent: s.silent,
		calendar: s.cfg.Clock.Calendar(), ofVhost: s.request.Queue == "",
	}
	forgotten := s.forgottenUntil()
	for i, of := range queues {
		q := all
		q.name, q.record = of.Name, s.record(of.ID)
		q.forgotten = forgotten.Until(removed.Queue{ID: backingqueue.ID(of.ID), VHost: s.request.VHost, Name: of.Name})
		s.cfg.View(func(st *state.State) {
			if t, kept := st.TombstoneOf(of.ID); kept {
				q.deletedAt = t.Deletion.At
			}
		})
		for _, a := range answers {
			q.reports = append(q.reports, answer[queueCoverage]{a.node, a.body[i]})
		}
		q.judge(to)
	}
	switch {
	case len(s.silent) == 0:
	case len(queues) == 0 && !all.ofVhost:
		all.name = s.request.Queue
		all.addUnknown(to, s.when, 0, sentence(all.silences()))
	case to.IsComplete() && s.guard.MayRead(ctx, s.request.Queue, true) == nil:
		to.AddNote(fmt.Sprintf("The removals of deleted queues may not all have been searched, because %s.", sentence(all.silences())))
	}
	return nil
}

// forgottenUntil returns up to which times the operators have erased removals.
func (s *Search) forgottenUntil() removed.Forgotten {
	var erasures []state.Erasure
	s.cfg.View(func(st *state.State) { erasures = st.Erasures(0) })
	until := removed.Forgotten{}
	for _, order := range Orders(erasures, s.at.Began) {
		until[order.Queue] = max(until[order.Queue], order.Until)
	}
	return until
}

// inquiry has the facts from which the completeness of a search through one queue follows.
type inquiry struct {
	causes   backingqueue.Causes
	when     removed.Interval // From is 0 if the operator has set no limit
	began    clock.Even
	elapsed  int64 // the milliseconds since the search began
	silent   []string
	calendar clock.Calendar
	ofVhost  bool // the search covers a whole virtual host

	name      string
	record    *state.Queue // nil if the queue was deleted
	deletedAt clock.Even   // 0 if that is not known
	forgotten clock.Even   // the time up to which an operator has erased the removals
	reports   []answer[queueCoverage]
}

// times is a set of times, as intervals that may overlap.
type times []removed.Interval

func (t times) without(cuts times) times {
	for _, cut := range cuts {
		t = removed.Subtract(t, cut)
	}
	return t
}

func (t times) within(other times) times { return t.without(t.without(other)) }

// union unites what the nodes report.
func (q *inquiry) union(of func(queueCoverage) []removed.Interval) (all times) {
	for _, r := range q.reports {
		all = append(all, of(r.body)...)
	}
	return all
}

// oldest returns the time before which the queue's nodes keep nothing.
func (q *inquiry) oldest() clock.Even {
	ofAll, ofCopies := removed.Forever, removed.Forever
	for _, r := range q.reports {
		if ofAll = min(ofAll, r.body.Asked.Oldest); len(r.body.Unconsumed.Followed) > 0 {
			ofCopies = min(ofCopies, r.body.Asked.Oldest)
		}
	}
	if ofCopies != removed.Forever {
		return ofCopies
	}
	return ofAll
}

// judge adds the unknown periods of the queue.
func (q *inquiry) judge(to *selection.Caveats) {
	oldest, skew := q.oldest(), longestSkew.Milliseconds()
	if oldest == removed.Forever {
		reasons := append([]string{"nothing is kept while warren.keep_deleted or warren.keep_removed_bytes is 0"}, q.silences()...)
		q.addUnknown(to, q.when, 0, sentence(reasons))
		return
	}
	// The keeping time has moved on during the search, and the nodes' clocks differ. Neither makes a search for the whole time incomplete.
	if limit := oldest.Add(-q.elapsed - skew); q.when.From != 0 && q.when.From < limit || q.when.Until < limit {
		q.addUnknown(to, removed.Interval{Until: min(oldest, q.when.Until)}, 0,
			"they are older than the keeping time (warren.keep_deleted)")
	}
	start := max(oldest.Add(skew), q.forgotten+1)
	if q.forgotten >= max(q.when.From, oldest) && !q.ofVhost {
		to.AddNote(fmt.Sprintf("An operator has erased earlier removals of '%s'.", q.name))
	}
	known := q.union(func(c queueCoverage) []removed.Interval { return c.Asked.Known() })
	open := times{q.when}.without(times{{Until: start - 1}}).without(known)
	switch {
	case q.when.From > q.when.Until:
		return
	case q.record != nil:
		open = q.withoutAcknowledged(to, open, start)
	case len(q.silent) == 0: // the nodes no longer know when they had a copy
		open = open.within(q.union(gapsOf))
	case q.deletedAt != 0:
		open = open.without(times{{From: q.deletedAt + 1, Until: removed.Forever}})
	}
	for _, period := range open {
		q.addUnknown(to, period, start, q.explain(period))
	}
	at, holders := awaitedPurge(q.record)
	if purge := (removed.Interval{From: at, Until: at}); at >= start && q.causes.Has(backingqueue.Purged) && q.when.Overlaps(purge) {
		q.addUnknown(to, purge, start, "a purge has removed missing messages, which are kept once "+holders+" has joined the queue again")
	}
}

// awaitedPurge returns the time of a purge that has removed missing messages, and the nodes that have yet to return with them. It returns 0
// if there are none.
func awaitedPurge(q *state.Queue) (at clock.Even, holders string) {
	if q == nil || q.Purge == nil || len(q.Holders()) == 0 {
		return 0, ""
	}
	return q.Purge.MissingAt, strings.Join(q.Holders(), " or ")
}

func gapsOf(c queueCoverage) (all []removed.Interval) {
	for _, g := range c.Asked.Gaps {
		all = append(all, g.When)
	}
	return all
}

// withoutAcknowledged reports the times in which the policy has kept all but the acknowledged messages, and returns the other open times.
// A search for any cause asks for whatever is kept, so those times only get a note.
func (q *inquiry) withoutAcknowledged(to *selection.Caveats, open times, start clock.Even) times {
	notKept := open.within(q.union(func(c queueCoverage) []removed.Interval { return c.Unconsumed.Followed })).
		without(q.union(func(c queueCoverage) []removed.Interval { return c.Asked.Followed }))
	switch {
	case len(notKept) == 0:
		return open
	case q.causes != backingqueue.AnyCause:
		for _, period := range notKept {
			q.addUnknown(to, period, start, "acknowledged messages are kept only while the policy key keep-removed is all")
		}
		return open.without(notKept)
	case q.ofVhost:
		to.AddNote("Acknowledged messages are not kept in all queues; see keep-removed.")
	case mastership.Keep(q.record) == backingqueue.KeepAll:
		to.AddNote(fmt.Sprintf("Acknowledged messages of '%s' were not kept all the time; see keep-removed.", q.name))
	default:
		to.AddNote(fmt.Sprintf("Acknowledged messages of '%s' are not kept; see keep-removed.", q.name))
	}
	return open.without(notKept.within(q.union(func(c queueCoverage) []removed.Interval { return c.Unconsumed.Known() })))
}

var gapTexts = map[removed.Reason]string{
	removed.GivenUp: "%s gave them up for space",
	removed.Crashed: "%s crashed before it had recorded them",
	removed.Damaged: "the disk of %s has lost them",
}

// explain says why no node vouches for a period.
func (q *inquiry) explain(period removed.Interval) string {
	var reasons []string
	for _, r := range q.reports {
		hadCopy := q.record == nil || slices.ContainsFunc(r.body.Unconsumed.Followed, period.Overlaps)
		for _, g := range r.body.Asked.Gaps {
			if text := fmt.Sprintf(gapTexts[g.Why], r.node); hadCopy && g.When.Overlaps(period) && !slices.Contains(reasons, text) {
				reasons = append(reasons, text)
			}
		}
	}
	switch {
	case len(reasons) > 0 || q.record == nil:
	case !q.record.MayKeepRemoved():
		return "streams, transient and exclusive queues and the broker's tables keep no removed messages"
	case mastership.Keep(q.record) == backingqueue.KeepNone:
		return "the policy key keep-removed is none"
	case len(q.silent) > 0:
		reasons = []string{"no node that answers had a complete copy of the queue then"}
	default:
		return "no node is known to have kept them, as shortly before a failover with loss, under keep-removed none, or before warren_0_9"
	}
	return sentence(append(reasons, q.silences()...))
}

func (q *inquiry) silences() (clauses []string) {
	for _, node := range q.silent {
		clauses = append(clauses, node+" does not answer")
	}
	return clauses
}

// sentence joins clauses: "a, b, and c".
func sentence(clauses []string) string {
	if n := len(clauses); n > 1 {
		return strings.Join(clauses[:n-1], ", ") + ", and " + clauses[n-1]
	}
	return strings.Join(clauses, "")
}

// addUnknown adds a period in real time. start is the beginning of all that could be known.
func (q *inquiry) addUnknown(to *selection.Caveats, period removed.Interval, start clock.Even, reason string) {
	u := selection.Unknown{Queue: q.name, Reason: reason}
	if period.From > start {
		u.From = q.calendar.Real(period.From)
	}
	if period.Until < q.began {
		u.Until = q.calendar.Real(period.Until)
	}
	to.AddUnknown(u)
}
