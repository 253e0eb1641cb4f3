package queueproxy

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"warren/dataplane/base/info/vitals"
)

// This file measures how long publishers wait for confirms, for each queue and for the whole node. Times are durations since the creation
// of the Table of proxies (Table.began).

const (
	// sharedStamps is how many publishes in one burst share one reading of the clock.
	sharedStamps = 32
	// mostTimed is how many queues SlowestConfirms returns.
	mostTimed = 1000
	// persistentFor is how long after a persistent message a queue's confirms are assumed to wait for disks.
	persistentFor = 30 * time.Second
)

// confirmTimes records how long this node's publishers wait for the confirms of one queue.
type confirmTimes struct {
	recent vitals.RecentDurations
	// persistentUntil is until when confirms are assumed to wait for disks, and last is the time of the last confirm. Both count from the
	// table's beginning.
	persistentUntil, last time.Duration
}

// arrivalTime returns when a publish has come, counted from the table's beginning. It returns 0 if seq, the number of the publish's
// confirm, is 0, which means that nobody waits for a confirm. Up to sharedStamps publishes between two flushes share one reading of the
// clock.
func (c *Channel) arrivalTime(seq uint64) time.Duration {
	if seq == 0 {
		return 0
	}
	if c.timedSinceFlush%sharedStamps == 0 {
		c.clockReading = time.Since(c.table.began)
	}
	c.timedSinceFlush++
	return c.clockReading
}

// prepareConfirmTiming prepares the timing of confirms for a publish that wants one, and notes if it is persistent. It is
// called with mu held.
func (p *Proxy) prepareConfirmTiming(h *heldPublish) {
	if p.confirms == nil {
		p.confirms = &confirmTimes{}
	}
	if h.m.Persistent {
		p.confirms.persistentUntil = h.arrivedAt + persistentFor
	}
}

// confirmTimer times the publishes that one answer of a queue confirms. Publishes with the same time of arrival are recorded together. It
// is used under the proxy's lock.
type confirmTimer struct {
	proxy     *Proxy
	now       time.Time
	arrivedAt time.Duration
	// taken counts the publishes that this queue has confirmed, and complete those of them that wait for no other queue.
	taken, complete int
}

// add counts a publish that the queue has taken, and that arrived at arrivedAt. complete says that the publish is confirmed with this
// answer.
func (t *confirmTimer) add(arrivedAt time.Duration, complete bool) {
	if arrivedAt != t.arrivedAt {
		t.flush()
	}
	t.arrivedAt = arrivedAt
	t.taken++
	if complete {
		t.complete++
	}
}

// flush records the waiting time of the publishes that add has counted: for the queue, and for the node if they are
// complete.
func (t *confirmTimer) flush() {
	if t.taken == 0 {
		return
	}
	if t.now.IsZero() {
		t.now = time.Now()
	}
	table := t.proxy.table
	t.proxy.confirms.last = t.now.Sub(table.began)
	took := t.proxy.confirms.last - t.arrivedAt
	t.proxy.confirms.recent.Add(t.now, took, t.taken)
	if t.complete > 0 && table.cfg.Confirmed != nil {
		table.cfg.Confirmed(took, t.complete)
	}
	t.taken, t.complete = 0, 0
}

// SlowestConfirms says how long this node's publishers have recently waited for the slowest queues, by their IDs.
func (t *Table) SlowestConfirms() map[uint64]vitals.Confirms {
	now, all := time.Now(), map[uint64]vitals.Confirms{}
	for _, p := range t.all() {
		if c := p.readConfirms(now); c.Periods > 0 {
			all[uint64(p.id)] = c
		}
	}
	ids := slices.SortedFunc(maps.Keys(all), func(a, b uint64) int { return cmp.Compare(all[b].Took, all[a].Took) })
	for _, id := range ids[min(len(ids), mostTimed):] {
		delete(all, id)
	}
	return all
}

// readConfirms returns how long publishers have recently waited for this queue, and whether persistent messages were
// among theirs.
func (p *Proxy) readConfirms(now time.Time) vitals.Confirms {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.confirms == nil {
		return vitals.Confirms{}
	}
	return vitals.Confirms{Reading: p.confirms.recent.Read(now), Persistent: now.Sub(p.table.began) < p.confirms.persistentUntil}
}
