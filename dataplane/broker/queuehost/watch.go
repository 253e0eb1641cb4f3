package queuehost

import (
	"maps"
	"slices"
	"sync"
	"time"

	"warren/dataplane/backingqueue"
	"warren/dataplane/broker/mastership"
)

const (
	// watchInterval is how often masters that wait for their rings check them for progress.
	watchInterval = 250 * time.Millisecond
	// crowdedRings is how many rings that no client uses may wait at once and still be judged. More wait because the nodes have a backlog
	// of work, to which dropping mirrors would add. They are looked at every crowdedInterval, for masters that do not act.
	crowdedRings    = 64
	crowdedInterval = 10 * time.Second
)

// watch knows the masters that wait for their rings, so that idle queues cost nothing. Only a copy's actor moves it between the sets.
type watch struct {
	mu     sync.Mutex
	used   map[*queueCopy]struct{} // by clients, within the last second
	unused map[*queueCopy]struct{}
	added  chan struct{}
}

// watched says in which of a watch's sets a copy is.
type watched uint8

const (
	notWatched watched = iota
	watchedUnused
	watchedUsed
)

func (w *watch) init() {
	w.used, w.unused, w.added = map[*queueCopy]struct{}{}, map[*queueCopy]struct{}{}, make(chan struct{}, 1)
}

func (w *watch) set(c *queueCopy, as watched) {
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

// usedCopies appends the masters that clients use. empty: no master waits at all.
func (w *watch) usedCopies(to []*queueCopy) (used []*queueCopy, empty bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.AppendSeq(to, maps.Keys(w.used)), len(w.used)+len(w.unused) == 0
}

// usedQueues are some of the queues that clients use.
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

// promotingCopies are some of the masters that cannot act yet.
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

// unusedCopies are the other masters that wait. If they are a crowd they are returned only on request.
func (w *watch) unusedCopies(evenCrowd bool) (all []*queueCopy, crowded bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	crowded = len(w.unused) > crowdedRings
	if crowded && !evenCrowd {
		return nil, true
	}
	return slices.Collect(maps.Keys(w.unused)), crowded
}

// watchRings runs until the incarnation ends.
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

// watchWhileWaiting returns when no master waits for its ring.
func (h *Host) watchWhileWaiting() {
	tick := time.NewTicker(mastership.ProbeInterval)
	defer tick.Stop()
	var used []*queueCopy
	for last, looked, lookedAtCrowd := h.age(), h.age(), h.age(); ; {
		select {
		case <-tick.C:
		case <-h.ctx.Done():
			return
		}
		now, empty := h.age(), false
		used, empty = h.watch.usedCopies(used[:0])
		if empty {
			return
		}
		h.probes.tick(now, now-last-mastership.ProbeInterval, used)
		last = now
		if now-looked < watchInterval-mastership.ProbeInterval/2 {
			continue
		}
		looked = now
		unused, crowded := h.watch.unusedCopies(now-lookedAtCrowd >= crowdedInterval)
		if len(unused) > 0 {
			lookedAtCrowd = now
		}
		keep := h.keepsMirrors() // as of now, since a copy may be waiting for the disk
		for _, c := range unused {
			c.do(func() error { return c.stall.look(!crowded, keep) })
		}
		for _, c := range used {
			c.do(func() error { return c.stall.look(true, keep) })
		}
	}
}

func (h *Host) keepsMirrors() bool { return h.cfg.KeepsMirrors != nil && h.cfg.KeepsMirrors() }

// Standstill is longer than TCP takes to repair the loss of one packet.
const Standstill = 300 * time.Millisecond

// Awaited are the nodes in the rings of those masters whose clients have waited for a Standstill, or that cannot act yet.
func (h *Host) Awaited() (nodes []string) {
	used, _ := h.watch.usedCopies(nil)
	now := h.age()
	for _, c := range append(used, h.watch.promotingCopies()...) {
		since := time.Duration(c.stall.since.Load())
		if (since == 0 || now-since < Standstill) && !c.stall.promoting.Load() {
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

// age is the clock of the rings' watches. It is never 0.
func (h *Host) age() time.Duration { return time.Since(h.made) + time.Second }

// hurry has the copies of queues that clients use at another node work before idle ones. It returns those that did not yet.
func (h *Host) hurry(queues []uint64) (hurried []*queueCopy) {
	for _, id := range queues {
		if c := h.copy(backingqueue.ID(id)); c != nil && !c.actor.IsBusy() {
			c.actor.Busy()
			hurried = append(hurried, c)
		}
	}
	return hurried
}
