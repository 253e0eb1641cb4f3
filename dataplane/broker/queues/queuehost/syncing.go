package queuehost

import (
	"cmp"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/mirror"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// syncTick is how often a master checks whether its synchronisation makes progress.
const syncTick = time.Second

// syncStalledAfter is how long a synchronisation may make no progress before it is reported as stalled.
const syncStalledAfter = 30 * time.Second

// syncing drives the synchronisations of a queue's copy, in which a master sends a mirror the messages that it lacks, and measures their
// progress. It serves both master and mirror. During a blocking synchronisation, which stops the queue, it also keeps the clients' events.
type syncing struct {
	c *queueCopy
	// held are the clients' events that wait until a blocking synchronisation is done. The clients' credit bounds their number.
	held []any
	// rateSamples are an older and a newer point of the present synchronisation. Its rate is measured from the older one. Both are
	// zero while there is no synchronisation.
	rateSamples [2]syncSample
	// steps is mirror.SyncState.Steps at the last tick, and since is when that last changed, or zero if there is nothing to synchronise.
	steps uint64
	since time.Time
}

// syncSample is a sample of a synchronisation's progress.
type syncSample struct {
	at   time.Time
	done uint64
}

// rateSpan is the shortest time over which the rate of a synchronisation is measured. The real span may be twice as long.
const rateSpan = 3 * time.Second

// policy returns the synchronisation settings from a queue's policy and the node's configuration.
func (s *syncing) policy(q *state.Queue) mirror.SyncPolicy {
	ha := q.Effective.HA()
	p := mirror.SyncPolicy{Automatic: ha.SyncMode == "automatic", Blocking: ha.SyncStrategy == "blocking", Batch: ha.SyncBatchSize}
	if p.Batch == 0 {
		p.Batch = s.c.host.cfg.SyncBatch
	}
	return p
}

// tick is called every syncTick while the master has mirrors to synchronise. It lets the replica's timeouts run, except for a
// mirror whose link is full.
func (s *syncing) tick() error {
	s.watchProgress()
	if s.c.replica == nil {
		return nil // step plans the next tick
	}
	// A mirror whose link is still sending earlier data must not be timed out for its silence.
	for node := range s.c.transfers.full {
		s.c.replica.SyncSending(node.Name, node.Incarnation)
	}
	return s.c.replica.SyncTick()
}

// watchProgress notes when a synchronisation last made progress.
func (s *syncing) watchProgress() {
	var now mirror.SyncState
	if s.c.replica != nil {
		now = s.c.replica.SyncState()
	}
	switch {
	case now.Node == "": // no mirror is to be synchronised
		s.since = time.Time{}
	case s.since.IsZero() || now.Steps != s.steps:
		s.since = time.Now()
	}
	s.steps = now.Steps
}

// stall describes a synchronisation that makes no progress; nil if there is none.
func (s *syncing) stall() *info.SyncStall {
	now := s.c.replica.SyncState()
	if now.Node == "" || s.since.IsZero() || now.Steps != s.steps || time.Since(s.since) < syncStalledAfter {
		return nil
	}
	cause := cmp.Or(now.Cause, "the master's queue is too busy for the next step")
	if what := s.c.transfers.waitsFor(); what != "" && now.Cause == "" {
		cause = "it waits for " + what
	}
	return &info.SyncStall{Node: now.Node, Seconds: int64(time.Since(s.since).Seconds()), Cause: cause}
}

// linkDown forgets the data that was in flight to and from a node.
func (s *syncing) linkDown(node protocol.NodeID) error {
	delete(s.c.transfers.full, node)
	if s.c.replica == nil {
		return nil
	}
	return s.c.replica.LinkDown(node.Name, node.Incarnation)
}

// step does the next piece of a synchronisation. If there is more to do, it posts an event, so that the events that came meanwhile
// go first.
func (s *syncing) step() error {
	c := s.c
	if c.replica.SyncPending() && !c.pending(taskSyncTick) {
		c.after(taskSyncTick, syncTick, s.tick)
	}
	p, ok := c.replica.Syncing()
	switch {
	case !ok:
		s.rateSamples = [2]syncSample{}
	case s.rateSamples[0].at.IsZero():
		s.rateSamples[0] = syncSample{time.Now(), p.Done}
		s.rateSamples[1] = s.rateSamples[0]
	case time.Since(s.rateSamples[1].at) > rateSpan:
		s.rateSamples = [2]syncSample{s.rateSamples[1], {time.Now(), p.Done}}
	}
	more, err := c.replica.SyncStep()
	c.transfers.reconcile()
	if more {
		c.post(evFlush{})
	}
	return err
}

// blocks reports whether a blocking synchronisation stops the queue. The queue is not stopped during a handover of the master, which needs
// the nodes' receipts.
func (s *syncing) blocks() bool {
	return s.c.replica != nil && s.c.replica.Blocked() && !s.c.moves.handover.underWay()
}

// hold keeps a client's event for later while a blocking synchronisation is under way. It returns false if the event should be handled now.
func (s *syncing) hold(ev any) bool {
	if !s.blocks() {
		return false
	}
	switch ev.(type) {
	case evMessage, evNodes, evLinkUp, evLinkDown:
		s.held = append(s.held, ev)
		return true
	}
	return false
}

// release handles the events that hold has kept, in order, for as long as no blocking synchronisation is under way.
func (s *syncing) release() {
	c := s.c
	if len(s.held) == 0 || s.blocks() {
		return
	}
	held := s.held
	s.held = nil
	for i, ev := range held {
		if s.blocks() {
			s.held = append(held[i:], s.held...)
			return
		}
		c.HandleEvent(ev)
	}
}

// figures adds the progress of the synchronisation to the queue's statistics.
func (s *syncing) figures(f *info.Figures) {
	f.SyncStall, f.SyncWaitsFor = s.stall(), s.c.transfers.waitsFor()
	now := s.c.replica.SyncState()
	if now.NoRoom != "" {
		f.SyncWaitsFor = "room on the disk of " + now.NoRoom
	}
	f.SyncCancelled = now.Cancelled
	p, ok := s.c.replica.Syncing()
	if !ok {
		return
	}
	f.Syncing, f.SyncMessages, f.SyncToGo, f.SyncBytes, f.SyncBytesToGo = true, p.Done, p.ToGo, p.Bytes, p.BytesAhead
	from := s.rateSamples[0]
	if from.at.IsZero() || p.Done < from.done {
		return
	}
	f.SyncRate = float64(p.Done-from.done) / max(time.Since(from.at).Seconds(), 0.001)
	if f.SyncRate > 0 {
		f.SyncTimeToGo = float64(p.ToGo) / f.SyncRate
	}
}
