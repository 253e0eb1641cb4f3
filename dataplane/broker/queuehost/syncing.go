package queuehost

import (
	"cmp"
	"time"

	"warren/dataplane/broker/throttle"
	"warren/dataplane/gm"
	"warren/dataplane/info"
	"warren/dataplane/mirror"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// syncTick is how often a master looks whether its synchronisation makes progress.
const syncTick = time.Second

// syncStalledAfter is after how long without progress a synchronisation is reported.
const syncStalledAfter = 30 * time.Second

const heldByMemory = "a node is short of memory"

// syncing paces a copy's synchronisations, both as master and as mirror. It decides when the next step is done, and keeps the
// events that wait for a blocking synchronisation.
type syncing struct {
	c     *queueCopy
	timer *time.Timer // of the next tick; nil: none is needed
	// held are the events of clients that wait until a blocking synchronisation is done; the clients' credit bounds them.
	held []any
	// rateSamples are an older and a newer point of the present synchronisation. Its rate is measured from the older one. Both are
	// zero while there is no synchronisation.
	rateSamples [2]point
	pace        throttle.Pace
	// share is this copy's part of the node's budget. Only count changes it.
	share throttle.Share
	waits bool // it has found no room, and is to look again
	// full are the nodes whose link takes no more of this queue's synchronisation now (Host.SyncRoom).
	full map[protocol.NodeID]bool
	// steps is mirror.SyncState.Steps at the last tick, and since is when that last changed; zero: nothing is to be done.
	steps uint64
	since time.Time
	// heldBy says in a clause why this node has put off the last step; "": it has not.
	heldBy string
}

// filled notes that the link to a node takes no more.
func (s *syncing) filled(node protocol.NodeID) {
	if s.full == nil {
		s.full = map[protocol.NodeID]bool{}
	}
	s.full[node] = true
}

// point is how far a synchronisation had come at a time.
type point struct {
	at   time.Time
	done uint64
}

// rateSpan is the time over which the rate of a synchronisation is taken, at least; it may be twice as long.
const rateSpan = 3 * time.Second

// policy is what a queue's policy and the node's configuration say of synchronisation.
func (s *syncing) policy(q *state.Queue) mirror.SyncPolicy {
	ha := q.Effective.HA()
	p := mirror.SyncPolicy{Automatic: ha.SyncMode == "automatic", Blocking: ha.SyncStrategy == "blocking", Batch: ha.SyncBatchSize}
	if p.Batch == 0 {
		p.Batch = s.c.host.cfg.SyncBatch
	}
	return p
}

// tick is called every syncTick while the master has mirrors to synchronise. It lets the replica's timeouts run, except while
// memory is short or for a mirror whose link is full.
func (s *syncing) tick() error {
	s.timer = nil
	s.watchProgress()
	if s.c.replica == nil || s.c.host.cfg.LowOnMemory() {
		return nil // step arms it again
	}
	for node := range s.full {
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
	case now.Node == "":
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
	cause := cmp.Or(now.Cause, s.heldBy, "the master's queue is too busy for the next step")
	if s.heldBy == heldByMemory { // the mirror stands still for the same reason
		cause = heldByMemory
	}
	return &info.SyncStall{Node: now.Node, Seconds: int64(time.Since(s.since).Seconds()), Cause: cause}
}

// linkDown forgets what was under way to and from a node.
func (s *syncing) linkDown(node protocol.NodeID) error {
	delete(s.full, node)
	if s.c.replica == nil {
		return nil
	}
	return s.c.replica.LinkDown(node.Name, node.Incarnation)
}

// step does the next piece of a synchronisation unless an obstacle holds it back, and charges what was sent to the node's budget.
// If there is more to do, it posts an event, so that the events that came meanwhile go first.
func (s *syncing) step() error {
	c := s.c
	if c.replica.SyncPending() && s.timer == nil {
		s.timer = time.AfterFunc(syncTick, func() { c.do(s.tick) })
	}
	p, ok := c.replica.Syncing()
	switch {
	case !ok:
		s.rateSamples = [2]point{}
		s.pace.Restart()
	case s.rateSamples[0].at.IsZero():
		s.rateSamples[0] = point{time.Now(), p.Done}
		s.rateSamples[1] = s.rateSamples[0]
	case time.Since(s.rateSamples[1].at) > rateSpan:
		s.rateSamples = [2]point{s.rateSamples[1], {time.Now(), p.Done}}
	}
	s.count()
	s.heldBy = s.obstacle(p, ok)
	if s.heldBy != "" {
		return nil
	}
	if ok && p.BytesAhead > uint64(c.host.cfg.MirrorLimits.FrameBytes) {
		// The budget learns of a piece only once it is read, so all queues could find room there at once. Two read at a time.
		pool := c.host.cfg.Pools.Sync
		half := pool.Limit() - pool.Limit()/2
		if !pool.TryTake(half) {
			s.heldBy = "other queues' synchronisations occupy the node's memory for reading"
			s.lookAgain()
			return nil
		}
		defer pool.Give(half)
	}
	more, err := c.replica.SyncStep()
	s.count()
	if now, still := c.replica.Syncing(); ok && still && now.Bytes > p.Bytes {
		c.host.budget.Sent(now.Bytes - p.Bytes)
	}
	if more {
		c.post(evFlush{})
	}
	return err
}

// paced reports whether mirroring_sync_max_throughput forbids sending now. It has the copy woken when sending is allowed again.
func (s *syncing) paced(p mirror.Progress) bool {
	now := time.Now()
	if again := s.pace.Sent(now, p.Bytes, s.c.host.cfg.SyncMaxThroughput); again > 0 {
		time.AfterFunc(again, func() { s.c.post(evFlush{}) })
	}
	return s.pace.Holds(now)
}

// hold keeps an event of the clients' side while a blocking synchronisation is under way; false: it is to be handled.
func (s *syncing) hold(ev any) bool {
	if s.c.replica == nil || !s.c.replica.Blocked() {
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
	if len(s.held) == 0 || c.replica != nil && c.replica.Blocked() {
		return
	}
	held := s.held
	s.held = nil
	for i, ev := range held {
		if c.replica != nil && c.replica.Blocked() {
			s.held = append(held[i:], s.held...)
			return
		}
		c.HandleEvent(ev)
	}
}

// count makes this copy's share of the node's budget what its replica has under way. It is called after every batch of
// events and when the replica is closed, so the share is returned however a synchronisation ends.
func (s *syncing) count() {
	var now []throttle.Underway
	if s.c.replica != nil && !s.c.failed {
		s.c.replica.SyncAhead(func(m gm.Member, ahead, unstored int) {
			now = append(now, throttle.Underway{Node: m.Node, Ahead: ahead, Unstored: unstored})
		})
	}
	s.c.host.budget.Set(&s.share, now)
}

// obstacle says in a clause why this node puts off the next step; "" if it does not. copying says whether this copy is
// a master that sends messages. The copy looks again when the obstacle may be gone.
func (s *syncing) obstacle(p mirror.Progress, copying bool) string {
	cfg := &s.c.host.cfg
	switch {
	case cfg.LowOnMemory():
		return heldByMemory
	case !copying:
		return ""
	case s.paced(p):
		return "mirroring_sync_max_throughput holds it back"
	case len(s.full) > 0:
		return "the link to the mirror's node is full" // SyncRoom follows, or the link's end
	}
	throughput := uint64(0)
	if cfg.SyncThroughput != nil {
		throughput = cfg.SyncThroughput()
	}
	budget := &s.c.host.budget
	switch {
	case !budget.Paid(throughput):
		s.lookAgain()
		return "set_sync_throughput holds it back"
	case !budget.Room(&s.share):
		s.lookAgain()
		return "the mirror's node has yet to take or store what other queues have sent to it"
	}
	return ""
}

// lookAgain has the copy woken a little later by the node's budget, so that it tries the next step again.
func (s *syncing) lookAgain() {
	if s.waits {
		return
	}
	s.waits = true
	s.c.host.budget.Later(func() {
		s.c.do(func() error {
			s.waits = false
			return nil
		})
	})
}

// figures adds how far a synchronisation has come.
func (s *syncing) figures(f *info.Figures) {
	f.SyncStall = s.stall()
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
