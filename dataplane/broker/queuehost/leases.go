package queuehost

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"warren/dataplane/broker/mastership"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// leases says whether this node's copy may act as master now: whether it may begin (awaitGrants), and go on (held).
type leases struct {
	c    *queueCopy
	need *mastership.Leases

	batch, good bool // within the end of a batch the answer is that of the last check

	granted uint64 // the newest view whose grants were asked for
	asking  context.CancelFunc
}

func (l *leases) init(c *queueCopy) {
	l.c, l.need = c, mastership.NewLeases(c.host.cfg.Self.Name, c.q)
}

// held says whether this node holds every lease that the master needs.
func (l *leases) held() bool {
	if l.batch {
		return l.good
	}
	return l.check()
}

// check is held, with a new look at the clock.
func (l *leases) check() bool {
	known := l.c.host.cfg.Leases
	until := l.need.Until(known.HeldUntil)
	l.good = known.Now() < until
	return l.good
}

func (l *leases) beginBatch() {
	l.check()
	l.batch = true
}

func (l *leases) endBatch() { l.batch = false }

// awaitGrants asks every member of the view whether a grant of its own is left to a node that was declared down unfenced, and tells
// the replica when none is. It does nothing if it was asked for this view.
func (l *leases) awaitGrants() {
	c, q := l.c, l.c.q
	if l.granted >= q.ViewVersion {
		return
	}
	if l.asking != nil {
		l.asking()
	}
	l.granted = q.ViewVersion
	ctx, cancel := context.WithCancel(c.host.ctx)
	l.asking = cancel
	var members []protocol.NodeID
	for _, m := range q.Members {
		if m.State == state.MemberUp {
			members = append(members, protocol.NodeID{Name: m.Node, Incarnation: m.Incarnation})
		}
	}
	departed := slices.Clone(c.doubt.Departed)
	c.host.tasks.Go(func() {
		defer cancel()
		for _, m := range members {
			if !c.host.grants.wait(ctx, m, q.ViewVersion) {
				return
			}
		}
		unheard := c.host.hearing.unheard(ctx, members, departed)
		if ctx.Err() != nil {
			return
		}
		c.do(func() error {
			c.doubt.Epoch = max(c.doubt.Epoch, unheard)
			if c.replica == nil {
				return nil
			}
			return c.replica.GrantsClear(q.ViewVersion)
		})
	})
}

// admit lets a mirror into the view whose copy is open: it proposes MirrorReady. From here on this master needs the mirror's lease,
// whether or not the view has come.
func (l *leases) admit(from protocol.NodeID) error {
	c := l.c
	if !c.acting() {
		return c.wrap(errNotMaster)
	}
	known := c.host.cfg.Leases
	propose, err := l.need.Admit(c.q, mastership.Candidate{
		Node: from, KeptOut: c.stall.ring.KeptOut(time.Now(), from),
		Leased: known.Now() < known.HeldUntil(from.Name, from.Incarnation),
	})
	if err != nil {
		return c.wrap(err)
	}
	if !propose {
		return nil
	}
	cmd := &state.MirrorReady{Queue: uint64(c.id), Node: from.Name, Incarnation: from.Incarnation}
	c.background("add a mirror to the view", func(ctx context.Context) error {
		err := c.host.propose(ctx, cmd)
		if err == nil {
			return nil
		}
		var refused *state.Error
		note := l.need.Unanswered
		if errors.As(err, &refused) {
			note = l.need.Dismiss
		}
		c.do(func() error {
			note(from)
			return nil
		})
		return unlessStale(err)
	})
	return nil
}

// expiredLeases has masters, whose batch could not leave because a lease is missing, try again soon.
type expiredLeases struct {
	host *Host

	mu       sync.Mutex
	copies   map[*queueCopy]bool
	watching bool // watch runs
}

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

// watch runs while there is a master that misses a lease.
func (e *expiredLeases) watch() {
	tick := time.NewTicker(leasePause)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-e.host.ctx.Done():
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
	}
}
