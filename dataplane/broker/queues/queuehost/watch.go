package queuehost

import (
	"maps"
	"slices"
	"sync"
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/storage/backingqueue"
)

const (
	// watchInterval is how often a master that is waiting for its ring of mirrors checks the ring for progress.
	watchInterval = 250 * time.Millisecond
	// crowdedRings is how many rings without clients may be waiting at once and still have slow mirrors dropped. If more are waiting, the
	// cause is a backlog of work on the nodes, to which dropping mirrors would add. Such rings are then checked only every crowdedInterval,
	// and only for masters that do not act.
	crowdedRings    = 64
	crowdedInterval = 10 * time.Second
)

// watch holds the masters that are waiting for their rings. Only these are checked for stalls, so idle queues cost nothing. Only a copy's
// own actor moves it between the sets.
type watch struct {
	mu     sync.Mutex
	used   map[*queueCopy]struct{} // the masters that clients have used within the last second
	unused map[*queueCopy]struct{} // the other watched masters
	added  chan struct{}
}

// watchLevel says in which of a watch's sets a copy is.
type watchLevel uint8

const (
	notWatched watchLevel = iota
	watchedUnused
	watchedUsed
)

func (w *watch) init() {
	w.used, w.unused, w.added = map[*queueCopy]struct{}{}, map[*queueCopy]struct{}{}, make(chan struct{}, 1)
}

// set puts a copy into the set that as names, or into none, and wakes watchRings for a copy that is watched.
func (w *watch) set(c *queueCopy, as watchLevel) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.used, c)
	delete(w.unused, c)
	switch as {
	case notWatched:
		return
	case watchedUsed:
		w.used[c] = struct{}{}
	case watchedUnused:
		w.unused[c] = struct{}{}
	}
	select {
	case w.added <- struct{}{}:
	default:
	}
}

// clientUsedCopies appends the watched masters that clients use to a slice. empty reports that no master is watched at all.
func (w *watch) clientUsedCopies(to []*queueCopy) (used []*queueCopy, empty bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.AppendSeq(to, maps.Keys(w.used)), len(w.used)+len(w.unused) == 0
}

// usedQueues returns the IDs of up to most watched queues that clients use.
func (w *watch) usedQueues(most int) (ids []uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.used {
		if len(ids) == most {
			break
		}
		ids = append(ids, uint64(c.id))
	}
	return ids
}

// promotingCopies returns up to crowdedRings of the masters that cannot act yet.
func (w *watch) promotingCopies() (some []*queueCopy) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.unused {
		if len(some) == crowdedRings {
			break
		}
		if c.stall.promoting.Load() {
			some = append(some, c)
		}
	}
	return some
}

// unusedCopies returns the watched masters that no client uses. crowded reports that there are more than crowdedRings, and they
// are then returned only with evenCrowd.
func (w *watch) unusedCopies(evenCrowd bool) (all []*queueCopy, crowded bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	crowded = len(w.unused) > crowdedRings
	if crowded && !evenCrowd {
		return nil, true
	}
	return slices.Collect(maps.Keys(w.unused)), crowded
}

// watchRings runs watchWhileWaiting whenever a master is watched, until the incarnation ends.
func (h *Host) watchRings() {
	for {
		select {
		case <-h.watch.added:
			h.watchWhileWaiting()
		case <-h.ctx.Done():
			return
		}
	}
}

// watchWhileWaiting drives the probes every ProbeInterval, and has each watched master look at its ring every watchInterval. It
// returns when no master is watched.
func (h *Host) watchWhileWaiting() {
	tick := time.NewTicker(mastership.ProbeInterval)
	defer tick.Stop()
	var used []*queueCopy
	for last, lastCheckAt, lookedAtCrowd := h.uptime(), h.uptime(), h.uptime(); ; {
		select {
		case <-tick.C:
		case <-h.ctx.Done():
			return
		}
		now, empty := h.uptime(), false
		used, empty = h.watch.clientUsedCopies(used[:0])
		if empty {
			return
		}
		h.probe(now, now-last-mastership.ProbeInterval, used) // the second argument is how late this tick is
		last = now
		if now-lastCheckAt < watchInterval-mastership.ProbeInterval/2 { // half a tick's tolerance
			continue
		}
		lastCheckAt = now
		unused, crowded := h.watch.unusedCopies(now-lookedAtCrowd >= crowdedInterval)
		if len(unused) > 0 {
			lookedAtCrowd = now
		}
		keep := h.keepsMirrors() // Evaluated now, because a copy that is waiting for the disk runs its check later.
		// The first argument of check allows it to drop slow mirrors. Without that, check only reports a master that does not act.
		for _, c := range unused {
			c.do(func() error { return c.stall.check(!crowded, keep) })
		}
		for _, c := range used {
			c.do(func() error { return c.stall.check(true, keep) })
		}
	}
}

// keepsMirrors reports whether the failure detector advises against dropping mirrors now, because the fault may lie elsewhere.
func (h *Host) keepsMirrors() bool { return h.cfg.KeepsMirrors != nil && h.cfg.KeepsMirrors() }

// StallThreshold is how long clients must have waited before their ring's nodes count as AwaitedNodes. It is longer than TCP takes to repair the
// loss of one packet.
const StallThreshold = 300 * time.Millisecond

// AwaitedNodes tells the failure detector which nodes hold up clients. It returns the nodes in the rings of masters that cannot act yet, or
// whose clients have waited for at least StallThreshold. If there are any such nodes, this node is included too.
func (h *Host) AwaitedNodes() (nodes []string) {
	used, _ := h.watch.clientUsedCopies(nil)
	now := h.uptime()
	for _, c := range append(used, h.watch.promotingCopies()...) {
		since := time.Duration(c.stall.since.Load())
		if (since == 0 || now-since < StallThreshold) && !c.stall.promoting.Load() {
			continue
		}
		for _, m := range mastership.Downstream(c.record.Load()) {
			if !slices.Contains(nodes, m.Node) {
				nodes = append(nodes, m.Node)
			}
		}
	}
	if len(nodes) > 0 {
		nodes = append(nodes, h.cfg.Self.Name)
	}
	return nodes
}

// uptime returns the time since the host was made, plus a second so that it is never 0. The watches of rings use it as their clock.
func (h *Host) uptime() time.Duration { return time.Since(h.createdAt) + time.Second }

// prioritise gives priority to the copies of queues that clients use at another node.
func (h *Host) prioritise(queues []uint64) {
	for _, id := range queues {
		if c := h.copy(backingqueue.ID(id)); c != nil && !c.actor.IsBusy() {
			c.actor.MarkBusy()
		}
	}
}
