package adopt

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/info"
)

// A move that is turned round prints no account. What it has lost is not there to be found by the next move, so that one reports it.

// beforeThisMove marks what an account says about the move before it.
const beforeThisMove = "in the move before this one"

// keepUntold sets the account aside for the next one, unless an operator has got it. The caller holds l.mu.
func (l *Ledger) keepUntold(nextIsSweep bool) {
	if l.told {
		l.former, l.uncounted, l.told = nil, nil, false
		return
	}
	former := &Ledger{queues: l.queues, notes: l.notes}
	maps.DeleteFunc(former.queues, func(_ string, t *tally) bool {
		return t.moved == 0 && t.lossByDeliveries() == "" && !t.expired && !t.sharded && t.damaged == 0
	})
	if l.uncounted = nil; nextIsSweep && !l.sweeping {
		l.uncounted = former
	}
	if len(former.queues)+len(former.notes) > 0 {
		l.former = append(l.former, former)
	}
}

// countFormer counts what a move has left at its destination that was dropped before its cut. It comes before the sweep takes that home.
func (c *carrier) countFormer(ctx context.Context) error {
	var former *Ledger
	if c.ledger.locked(func() { former = c.ledger.uncounted }); former == nil {
		return nil
	}
	outward := &carrier{from: c.to, to: c.from, ledger: former, shards: c.shards}
	outward.noteShortfall(ctx, names(former.queuesListed(), queue.moves))
	if err := cmp.Or(ctx.Err(), c.from.Err()); err != nil {
		return err
	}
	c.ledger.locked(func() { c.ledger.uncounted = nil })
	return nil
}

// addLosses adds the losses and notes of a former move to the account of the present one.
func (l *Ledger) addLosses(out *admin.NodeAdoption) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(l.queues)) {
		if t := l.queues[name]; t.loss() != "" {
			row := info.QueueAccount{Queue: name + " (" + beforeThisMove + ")", Found: max(t.dropped, t.missing) + t.spent + t.damaged, Problem: t.loss()}
			out.Queues, out.Risks[row.Queue] = append(out.Queues, row), t.lossRisk()
		}
	}
	for _, note := range slices.Concat(l.notes, l.shortfalls()) {
		if !slices.Contains(out.Notes, note) {
			out.Notes = append(out.Notes, beforeThisMove+": "+note)
		}
	}
}
