package adopt

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/parameter"
)

// After a move, each queue is either verified, short of some messages, or not verifiable (adoption.md, Results). This file computes these
// results, and keeps them across changes of the worker (the node that moves the messages) and across moves, until an operator has seen
// them.

// result is the outcome of a move for a queue that is not verified.
type result = parameter.QueueResult

const (
	// storedResults is the most results that the adoption's record stores.
	storedResults = 100
	// beforeThisMove labels the results of a previous move that was reversed before it printed a report.
	beforeThisMove = "in the move before this one"
)

// sourceLosses are the messages of a queue that its source has lost during the move.
type sourceLosses struct {
	lostBefore             *uint64 // the source's count of lost messages when the move first read it; nil before that
	damaged                uint64  // by how much that count has grown
	droppedAtDeliveryLimit uint64  // requeued at their delivery limit, so that the source dropped them
	perhapsDroppedAtLimit  bool    // messages may have been dropped at the limit unnoticed: in flight, or held by the previous worker
	expired                bool    // the queue has vanished, possibly with messages
}

// updateLosses updates how many messages the source has lost since the move began. The source's count falls when a returning copy restores
// messages.
func (t *tally) updateLosses() {
	if t.uncounted { // the last listing has no figures for the queue
		return
	}
	before := t.lost
	if t.lostBefore != nil {
		before = min(before, *t.lostBefore)
	}
	t.lostBefore, t.damaged = &before, t.lost-before
}

// result is the outcome of the move for this queue. verified means that nothing is missing or in doubt. t.shortfall counts the moved
// messages that the destination lacks, and t.missing those among them that the source would have kept. A risk names a kind of loss that the
// operator must accept.
func (t *tally) result() (r result, verified bool) {
	r = result{Queue: t.Name, Short: t.missing + t.droppedAtDeliveryLimit + t.damaged, Reason: t.lossByLimits()}
	if r.Reason != "" {
		r.Risks = "limits"
	}
	if loss := t.lossByDeliveries(); loss != "" {
		r.Reason, r.Risks = strings.Trim(loss+"; "+r.Reason, "; "), joinRisks(r.Risks, "delivery-limit")
	}
	r.Short = cmp.Or(r.Short, t.shortfall)
	return r, r.Short == 0 && r.Risks == "" && !t.unverifiable
}

// lossByLimits says why a queue needs the risk "limits"; "" if it does not. t.lossySettings names the destination's settings that can drop
// the queue's messages.
func (t *tally) lossByLimits() string {
	lacks := func() string {
		return fmt.Sprintf("the other cluster lacks %d of the %d that it had confirmed", t.missing, t.moved)
	}
	switch {
	case t.expired:
		return "it has expired or was deleted at its source, with the messages that waited there"
	case t.missing > 0 && t.lossySettings != "":
		return lacks() + ": it has " + t.lossySettings
	case t.missing > 0:
		return lacks()
	case t.damaged > 0:
		return fmt.Sprintf("Warren has lost %d during the move, to a damaged disk or to the promotion of an "+
			"unsynchronised mirror", t.damaged)
	case t.outgrewLimit:
		return "it has outgrown its length limit, by new messages or by those that an interruption has copied twice; " +
			"the other cluster drops its oldest ones for them, at the next publish at the latest"
	case t.lossySettings != "":
		return "the other cluster may have dropped some, or can do so: it has " + t.lossySettings
	}
	return ""
}

// ownResults are the results of the queues that this worker has not verified in this move, or that were moving when it took
// over. The caller holds l.mu.
func (l *Ledger) ownResults() []result {
	return filterMap(slices.Sorted(maps.Keys(l.queues)), func(name string) (result, bool) {
		r, verified := l.queues[name].result()
		return r, !verified || l.queues[name].isMovable() && l.interrupted(name)
	})
}

// interrupted reports whether a queue may have been moving when this worker took over. The caller holds l.mu.
func (l *Ledger) interrupted(name string) bool {
	return l.stateAtTakeover != nil && (l.stateAtTakeover.Phase == parameter.Cutting || slices.Contains(l.stateAtTakeover.Withheld, name))
}

// pastResults returns the results of earlier workers, and of earlier moves whose reports no operator has seen. The caller holds l.mu.
func (l *Ledger) pastResults() (all []result) {
	if l.former != nil {
		l.former.locked(func() { all = asFormer(l.former.ownResults()) })
	}
	return slices.Concat(l.earlier, all)
}

// asFormer returns copies of results, marked as belonging to an earlier move.
func asFormer(all []result) []result {
	return filterMap(all, func(r result) (result, bool) { r.Former = true; return r, true })
}

// keepUnreported carries the results over to the next move, unless an operator has received them. The caller holds l.mu.
func (l *Ledger) keepUnreported(nextIsSweep bool) {
	if l.reported {
		l.earlier, l.former, l.uncounted, l.reported = nil, nil, false, false
		return
	}
	former := &Ledger{queues: l.queues, notes: l.notes, stateAtTakeover: l.stateAtTakeover}
	if l.former != nil {
		former.notes = slices.Compact(slices.Sorted(slices.Values(slices.Concat(l.former.notes, l.notes))))
	}
	l.earlier, l.former, l.uncounted = limitResults(asFormer(l.pastResults())), former, nextIsSweep && !l.sweeping
}

// countAbandonedMove checks the arrivals of a previous move that was abandoned before its cutover. It must run before the sweep moves those
// messages back.
func (c *messageMover) countAbandonedMove(ctx context.Context) error {
	outward, due := &messageMover{from: c.to, to: c.from, shards: c.shards, now: c.now}, false
	c.ledger.locked(func() { outward.ledger, due = c.ledger.former, c.ledger.uncounted })
	if !due {
		return nil
	}
	outward.recordShortfall(ctx, names(outward.ledger.listedQueues(), queue.isMovable))
	err := cmp.Or(ctx.Err(), c.from.Err())
	c.ledger.locked(func() { c.ledger.uncounted = err != nil })
	return err
}

// limitResults sorts the results so that those with risks, which fail the operator's command, come first. It merges the results beyond
// storedResults into one that has all their risks.
func limitResults(all []result) []result {
	slices.SortStableFunc(all, func(a, b result) int { return cmp.Compare(b.Risks, a.Risks) })
	if len(all) <= storedResults {
		return all
	}
	sum := result{Queue: "further queues", Reason: "they are too many to be listed"}
	for _, r := range all[storedResults-1:] {
		sum.Short, sum.Risks = sum.Short+r.Short, joinRisks(sum.Risks, r.Risks)
	}
	return append(all[:storedResults-1], sum)
}

// report returns the results to store in the adoption's record, and whether they differ from the stored ones. Reasons are not compared,
// because they change with each message that moves.
func (l *Ledger) report(stored parameter.MoveReport) (now parameter.MoveReport, differs bool) {
	l.locked(func() {
		if all := limitResults(append(l.pastResults(), l.ownResults()...)); len(all) > 0 {
			now = parameter.MoveReport{ToWarren: l.toWarren, Shown: l.reported, Queues: all}
		}
	})
	same := slices.EqualFunc(now.Queues, stored.Queues, func(a, b result) bool {
		a.Queue, a.Reason = string([]rune(a.Queue)), b.Reason // JSON replaces what is not UTF-8
		return a == b
	})
	return now, !same || now.Shown != stored.Shown || now.ToWarren != stored.ToWarren
}

// addResults adds to a report the results that are not in the rows of its queues. The caller holds l.mu.
func (l *Ledger) addResults(out *admin.NodeAdoption) {
	past := l.pastResults()
	var short, unverifiable []string
	for i, r := range append(past, l.ownResults()...) {
		if r.Former {
			r.Queue += " (" + beforeThisMove + ")"
		} else if i < len(past) {
			r.Queue += " (before this node took over)"
		}
		if r.Short > 0 {
			short = append(short, fmt.Sprintf("%s (%d)", r.Queue, r.Short))
		} else if r.Risks == "" {
			unverifiable = append(unverifiable, r.Queue)
		}
		if i < len(past) && r.Risks != "" {
			out.Queues = append(out.Queues, info.QueueMoveCounts{Queue: r.Queue, Found: r.Short, Problem: r.Reason})
			out.Risks[r.Queue] = joinRisks(out.Risks[r.Queue], r.Risks)
		}
	}
	if len(short) > 0 {
		out.Notes = append(out.Notes, "messages are missing at the destination: "+listNames(short))
	}
	if len(unverifiable) > 0 {
		out.Notes = append(out.Notes, "these queues could not be counted at the destination; "+
			"check them if a node there has failed: "+listNames(unverifiable))
	}
	if l.former != nil {
		out.Notes = append(out.Notes, filterMap(l.former.notes, func(note string) (string, bool) {
			return beforeThisMove + ": " + note, !slices.Contains(l.notes, note)
		})...)
	}
}

// joinRisks returns the union of two comma-separated lists of risks.
func joinRisks(a, b string) string {
	all := strings.Split(a, ",")
	more := except(strings.Split(b, ","), func(risk string) bool { return slices.Contains(all, risk) })
	return strings.Trim(strings.Join(append(all, more...), ","), ",")
}
