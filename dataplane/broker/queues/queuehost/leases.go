package queuehost

import (
	"errors"
	"sync"
	"time"

	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/mirror"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// leases decides whether this node's copy of a queue may act as master. The master needs a lease from each mirror's node (held). A newly
// promoted master must also wait until the leases that were granted to dead nodes have expired (awaitGrants).
type leases struct {
	c        *queueCopy
	required *mastership.Leases

	batch, good bool // While batch is set, held returns good, the result of the last check.

	granted          uint64            // the newest view for which awaitGrants has asked
	pendingClearance *leaseExpiryQuery // the pending question of awaitGrants; nil once it is answered
}

func (l *leases) init(c *queueCopy) {
	l.c, l.required = c, mastership.NewLeases(c.host.cfg.Self.Name, c.q)
}

// held says whether this node holds every lease that the master needs.
func (l *leases) held() bool {
	if l.batch {
		return l.good
	}
	return l.check()
}

// check reads the clock, and reports whether the master holds all its leases and its node's metadata are up to date. The second
// condition stops a master without mirrors, which needs no lease. With outdated metadata it would drop messages by policies that
// were cleared, and dead letters for want of bindings that exist.
func (l *leases) check() bool {
	known := l.c.host.cfg.Leases
	until := l.required.Until(known.HeldUntil)
	behind := l.c.host.cfg.MetadataStale
	l.good = known.Now() < until && (behind == nil || !behind())
	return l.good
}

// beginBatch checks the leases once, and makes held return that result until endBatch.
func (l *leases) beginBatch() {
	l.check()
	l.batch = true
}

func (l *leases) endBatch() { l.batch = false }

// awaitGrants asks every member of the view whether it still has an unexpired lease granted to a node that was declared down but is not
// known to be dead. It notifies the replica when no member has. It does nothing if it has already asked for this view.
func (l *leases) awaitGrants() {
	c, q := l.c, l.c.q
	if l.granted >= q.ViewVersion {
		return
	}
	l.granted = q.ViewVersion
	l.pendingClearance = c.host.clearanceWaits.await(c, l.pendingClearance)
}

// onGrantsCleared handles the answer to awaitGrants.
func (l *leases) onGrantsCleared(a *leaseExpiryQuery) error {
	c := l.c
	if l.pendingClearance == a {
		l.pendingClearance = nil
	}
	if c.replica == nil {
		return nil
	}
	return c.replica.LeaseGrantsExpired(a.view)
}

// admit handles a mirror's offer to enter the view, and proposes MirrorReady if the mirror may enter. From then on this master
// needs the mirror's lease, because the mirror may be in the view before this node hears of it. The error says why the mirror may
// not enter yet.
func (l *leases) admit(from protocol.NodeID) error {
	c := l.c
	if !c.isActingMaster() {
		return c.wrap(copyaccess.ErrNotMaster)
	}
	known := c.host.cfg.Leases
	// A mirror is kept out for a while if it has held the queue up, or if its node's links are suspect. ReadmitNeeded lets a mirror of the
	// first kind return early if the queue cannot spare it.
	c.stall.ring.ReadmitNeeded(time.Now(), c.q)
	propose, err := l.required.Admit(c.q, mastership.Candidate{
		Node: from, KeptOut: c.stall.ring.IsKeptOut(time.Now(), from) || c.host.suspects.KeepOut(c.q, from.Name),
		Leased: known.Now() < known.HeldUntil(from.Name, from.Incarnation),
	})
	if err != nil {
		return c.wrap(err)
	}
	if !propose {
		return nil
	}
	cmd := &state.MirrorReady{Queue: uint64(c.id), Node: from.Name, Incarnation: from.Incarnation}
	c.submit(cmd, func(err error) {
		if err == nil {
			return
		}
		// After a refusal the mirror's lease is no longer needed. After any other error the proposal may still be committed, so the lease
		// stays needed.
		note := l.required.Unanswered
		if _, ok := errors.AsType[*state.Error](err); ok {
			note = l.required.CancelAdmission
		}
		c.do(func() error {
			note(from)
			return nil
		})
		if unlessStale(err) != nil {
			c.log.Warn("could not add a mirror to the view", "error", err)
		}
	})
	return nil
}

// wakesPerPause is how many masters without a lease are woken every leasePause. If there are more, the pause grows.
const wakesPerPause = 200

// expiredLeases wakes the masters that could not deliver or confirm for want of a lease, so that they check again.
type expiredLeases struct {
	host *Host

	mu       sync.Mutex
	copies   map[*queueCopy]bool
	watching bool // the goroutine of watch is running
}

// add schedules a master to be woken after the next pause, and starts watch unless it is running.
func (e *expiredLeases) add(c *queueCopy) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.copies == nil {
		e.copies = map[*queueCopy]bool{}
	}
	e.copies[c] = true
	if !e.watching {
		e.watching = true
		e.host.tasks.Go(e.watch)
	}
}

// watch wakes the masters that were added, after each pause. A master that still lacks a lease adds itself again. watch returns
// when no master is left.
func (e *expiredLeases) watch() {
	for pause := leasePause; ; {
		if !retry.Sleep(e.host.ctx, pause) {
			return
		}
		e.mu.Lock()
		copies := e.copies
		e.copies = nil
		e.watching = len(copies) > 0
		e.mu.Unlock()
		if len(copies) == 0 {
			return
		}
		for c := range copies {
			c.post(evFlush{})
		}
		pause = leasePause * time.Duration(1+len(copies)/wakesPerPause)
	}
}

// noteOutage is called in each batch, with whether the master holds its leases. No client can use a queue while its master lacks leases or
// its node is paused, and the queue must not expire for that reason. So noteOutage restarts the queue's x-expires time at the end of such
// an outage.
func (c *queueCopy) noteOutage(leased bool) {
	switch {
	case leased && c.lackedLease:
		c.process.NoteOutage(c.host.cfg.Clock.Time())
	case leased && c.host.cfg.PauseEnded != nil:
		c.process.NoteOutage(c.host.cfg.PauseEnded())
	}
	c.lackedLease = !leased && c.replica.Role() == mirror.Master
}
