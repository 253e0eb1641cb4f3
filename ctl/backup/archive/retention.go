package archive

import (
	"time"

	"warren/ctl/admin"
	"warren/metadata/base/clock"
)

// This file is the rule that says which earlier backup has the last copy of a queue's messages (docs/design/backup.md, Retention). Prune
// and a standby's follower both apply it. It is pure: it compares manifests, from the newest to the oldest.

// Cause says why later backups lack messages that no consumer is known to have taken.
type Cause string

// These are the causes. Manifests store their values.
const (
	// CauseLost means that the cluster has lost the messages: to a failover, to damage, with a node, or by a start from older disks.
	CauseLost Cause = "lost"
	// CauseUnread means that later backups could not read all of the queue, for instance because it is down or awaits messages.
	CauseUnread Cause = "unread"
	// CausePurged means that the queue was purged, or that an operator has deleted selected messages.
	CausePurged Cause = "purged"
	// CauseDeleted means that the queue no longer exists.
	CauseDeleted Cause = "deleted"
)

// Claim is the reason to keep a backup for the sake of one queue.
type Claim struct {
	Cause Cause `json:"cause"`
	// At is the time of a purge or a deletion. It is 0 for a deleted queue that the cluster does not keep.
	At clock.Even `json:"at,omitempty"`
}

// IsRemoval reports whether somebody has asked the cluster to remove the messages. Only such claims end with time.
func (c Claim) IsRemoval() bool { return c.Cause == CausePurged || c.Cause == CauseDeleted }

// Fates says what has become of the queues of earlier backups, by their IDs.
type Fates map[uint64]admin.QueueFate

// add records the fates of the queues that have none yet.
func (f Fates) add(fates []admin.QueueFate) {
	for _, fate := range fates {
		if _, known := f[fate.ID]; !known {
			f[fate.ID] = fate
		}
	}
}

// coverage says how much of a queue a backup really has.
type coverage int

const (
	coverageNone coverage = iota
	// coverageBehind is an earlier state of the queue than an earlier backup has (regressed.go).
	coverageBehind
	coverageSome
	coverageAll
)

// coverageByManifest judges the queues of a backup without reading its data files. missing has the names that the backup lists as missing.
// A backup that lists a queue as missing and has it too has read the queue's present messages, even if there were none.
func coverageByManifest(missing map[Name]bool) func(*Queue) coverage {
	return func(q *Queue) coverage {
		if missing[q.Name] {
			return coverageSome
		}
		return coverageAll
	}
}

// lastCopy is a queue of a backup that no later backup replaces.
type lastCopy struct {
	*Queue
	Claim
	// next is the queue in the next backup that has it, or nil.
	next *Queue
	// purgedAgain means that a later backup has the last copy before another purge of the queue.
	purgedAgain bool
}

// history is what the backups of one cluster that were added so far, from the newest to the oldest, say about each queue.
type history struct {
	// now is the cluster's time, and keepDeleted is how long the cluster keeps a deleted queue.
	now         clock.Even
	keepDeleted time.Duration
	fates       Fates
	// unread has the names that the newest backup lists as missing.
	unread map[Name]bool
	// trails is keyed by the queue's ID. A queue that was declared anew has another ID.
	trails map[uint64]*trail
}

// trail is the history of one queue.
type trail struct {
	// current is the queue in the newest backup, and oldest the queue in the oldest backup so far that has it. Each may be nil.
	current, oldest *Queue
	// whole means that a backup so far replaces the next older one. partly means that one has only some of the queue's messages.
	whole, partly bool
	// claim is why the next older backup is needed, unless whole is set.
	claim Claim
	// lossEpoch is the epoch of the last promotion with loss, and purgedAt the time of the last purge, as far as the next older backup may
	// be from before them.
	lossEpoch uint64
	purgedAt  clock.Even
	// hasPurgeClaim means that a backup so far has the last copy before a purge.
	hasPurgeClaim bool
}

// newHistory begins a history for the newest backup, which has yet to be added.
func newHistory(newest *Backup, now clock.Even, fates Fates) *history {
	h := &history{
		now: now, keepDeleted: newest.KeepDeleted, fates: fates, unread: newest.missingNames(),
		trails: make(map[uint64]*trail, len(newest.Queues)),
	}
	for i := range newest.Queues {
		h.trails[newest.Queues[i].ID] = trailOfPresent(&newest.Queues[i])
	}
	return h
}

// add takes the next older backup, and returns its queues that no later backup replaces. coverageOf is called only for the queues whose
// coverage matters.
func (h *history) add(b *Backup, coverageOf func(*Queue) coverage) (last []lastCopy) {
	for i := range b.Queues {
		q := &b.Queues[i]
		if h.trails[q.ID] == nil {
			h.trails[q.ID] = h.trailOfAbsent(q)
		}
		if c, needed := h.trails[q.ID].add(q, coverageOf); needed && !h.isErased(q.ID, c.Claim) {
			last = append(last, c)
		}
	}
	for _, id := range b.Expired { // a queue that has ended by its own rule needs no backup, unless it had lost messages before
		if h.trails[id] == nil {
			h.trails[id] = &trail{whole: true}
		}
	}
	return last
}

// trailOfPresent begins the trail of a queue of the newest backup.
func trailOfPresent(current *Queue) *trail {
	return &trail{current: current, claim: Claim{Cause: CauseUnread}}
}

// trailOfAbsent begins the trail of a queue that no later backup has.
func (h *history) trailOfAbsent(q *Queue) *trail {
	switch fate := h.fates[q.ID]; {
	case fate.Empty:
		return &trail{whole: true, lossEpoch: fate.LossEpoch, purgedAt: fate.PurgedAt}
	case fate.DeletedAt != 0:
		return &trail{claim: Claim{CauseDeleted, fate.DeletedAt}, lossEpoch: fate.LossEpoch}
	case h.unread[q.Name]:
		return &trail{claim: Claim{Cause: CauseUnread}}
	case fate.Lost:
		return &trail{claim: Claim{Cause: CauseLost}}
	}
	return &trail{claim: Claim{Cause: CauseDeleted}}
}

// add takes the queue of the next older backup, and reports whether that backup has its last copy.
func (t *trail) add(q *Queue, coverageOf func(*Queue) coverage) (c lastCopy, needed bool) {
	switch {
	case t.hasLostSince(q):
		t.whole, t.partly, t.claim, t.lossEpoch = false, false, Claim{Cause: CauseLost}, 0
	case t.purgedAt > q.PurgedAt:
		t.whole, t.partly, t.claim = false, false, Claim{CausePurged, t.purgedAt}
	}
	c = lastCopy{Queue: q, Claim: t.claim, next: t.oldest, purgedAgain: t.hasPurgeClaim}
	t.oldest, t.purgedAt, t.lossEpoch = q, q.PurgedAt, max(t.lossEpoch, q.LossEpoch)
	if t.whole {
		return c, false
	}
	switch has := coverageOf(q); {
	case has == coverageAll:
		t.whole, needed = true, len(q.Blocks) > 0
	case has != coverageNone && !t.partly:
		t.partly, needed = has == coverageSome, len(q.Blocks) > 0
	}
	t.hasPurgeClaim = t.hasPurgeClaim || (needed && c.Cause == CausePurged)
	return c, needed
}

// hasLostSince reports whether the queue has lost messages between the backup of q and the next one, and has not got them back.
func (t *trail) hasLostSince(q *Queue) bool {
	lost := t.lossEpoch > q.epoch() || (t.oldest != nil && t.oldest.LostSince(q))
	return lost && !t.current.hasRegainedSince(q)
}

// hasRegainedSince reports whether the queue has lost messages since an older backup, and has got all of them back. A purge also ends the
// wait for lost messages, but brings none back. q may be nil.
func (q *Queue) hasRegainedSince(older *Queue) bool {
	return q != nil && q.Regained && q.Lost > older.Lost && q.PurgedAt == older.PurgedAt && !q.isSetBackFrom(older)
}

// isErased reports whether an operator has destroyed the messages of a claim on purpose.
func (h *history) isErased(queue uint64, c Claim) bool {
	fate := h.fates[queue]
	return fate.Destroyed || (c.Cause == CausePurged && c.At <= fate.ErasedUntil)
}

// isOverdue reports whether a claim is for a removal that lies further back than the cluster keeps deleted queues.
func (h *history) isOverdue(c Claim) bool {
	return c.IsRemoval() && (c.At == 0 || h.keepDeleted == 0 || h.now.Sub(c.At) >= h.keepDeleted.Milliseconds())
}

// review judges a queue of a kept part anew, against the newest backup. The backups that once lay between the two are gone.
func (h *history) review(q *Queue) (c lastCopy, needed bool) {
	var current *Queue
	if t := h.trails[q.ID]; t != nil {
		current = t.current
	}
	c, needed = lastCopy{Queue: q, Claim: *q.Kept}, true
	switch q.Kept.Cause {
	case CauseLost:
		needed = !current.hasRegainedSince(q) || h.unread[q.Name]
	case CauseUnread, CauseDeleted: // the queue may be back, with or without its messages
		t := h.trailOfAbsent(q)
		if current != nil {
			t = trailOfPresent(current)
			t.add(current, coverageByManifest(h.unread))
		}
		c, needed = t.add(q, coverageByManifest(nil))
		if c.Cause == q.Kept.Cause { // the cluster gives up a deleted queue early if it keeps too many
			c.At = max(c.At, q.Kept.At)
		}
	}
	return c, needed && !h.isErased(q.ID, c.Claim)
}
