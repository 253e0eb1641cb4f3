package queuehost

import (
	"fmt"
	"time"

	"warren/dataplane/broker/mastership"
	"warren/dataplane/broker/throttle"
	"warren/dataplane/gm"
	"warren/dataplane/info"
	"warren/dataplane/large"
	"warren/dataplane/mirror"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

const (
	// maxSyncMessage limits what is put together from parts: the largest message body and a batch's rest.
	maxSyncMessage = 600 << 20
	// syncTick is how often a master looks whether its synchronisation makes progress.
	syncTick = time.Second
)

// syncing is a copy's part in synchronisations, its own as master and those in which it is a mirror: when their next piece is done, and
// what waits for them.
type syncing struct {
	c     *queueCopy
	timer *time.Timer // of the next tick; nil: none is needed
	// parts are the beginnings of messages that arrive in several frames, by sender.
	parts map[protocol.NodeID][]byte
	// held are the events of clients that wait until a blocking synchronisation is done; the clients' credit bounds them.
	held []any
	// course are points of the synchronisation that is under way, from which its rate is taken: its begin or some seconds ago, and later
	// ones. Zero: there is none.
	course [2]point
	pace   throttle.Pace
	// underway is what this copy was counted with last in the host's budget; waits: it found no room and is to look again.
	underway, spare []throttle.Underway
	waits           bool
	// full are the nodes whose link takes no more of this queue's synchronisation now (Host.SyncRoom).
	full      map[protocol.NodeID]bool
	returning mastership.Returning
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
	p.Automatic = p.Automatic || s.returning.Back(q)
	if p.Batch == 0 {
		p.Batch = s.c.host.cfg.SyncBatch
	}
	return p
}

// receive puts the parts of a message together and hands it over when it is whole. more: it continues in the next frame.
func (s *syncing) receive(from protocol.NodeID, part []byte, more bool) error {
	replica := s.c.replica
	if replica == nil {
		return nil
	}
	whole, begun := s.parts[from]
	if begun || more {
		if len(whole)+len(part) > maxSyncMessage {
			delete(s.parts, from)
			return fmt.Errorf("synchronisation message from %s is larger than %d bytes", from.Name, maxSyncMessage)
		}
		whole = large.Append(whole, part)
	} else {
		whole = part
	}
	if more {
		if s.parts == nil {
			s.parts = map[protocol.NodeID][]byte{}
		}
		s.parts[from] = whole
		return nil
	}
	delete(s.parts, from)
	return replica.SyncMessage(from.Name, from.Incarnation, whole)
}

func (s *syncing) tick() error {
	s.timer = nil
	if s.c.replica == nil || s.c.host.cfg.LowOnMemory() {
		return nil // step arms it again
	}
	for node := range s.full {
		s.c.replica.SyncSending(node.Name, node.Incarnation)
	}
	return s.c.replica.SyncTick()
}

// linkDown forgets what was under way to and from a node.
func (s *syncing) linkDown(node protocol.NodeID) error {
	delete(s.parts, node)
	delete(s.full, node)
	if s.c.replica == nil {
		return nil
	}
	return s.c.replica.LinkDown(node.Name, node.Incarnation)
}

// step does the next piece of a synchronisation, and has the next one done after what came in the meantime. While a node is short of
// memory nothing is copied to fill it; a synchronisation can be cancelled meanwhile.
func (s *syncing) step() error {
	c := s.c
	if c.replica.SyncPending() && s.timer == nil {
		s.timer = time.AfterFunc(syncTick, func() { c.do(s.tick) })
	}
	p, ok := c.replica.Syncing()
	switch {
	case !ok:
		s.course = [2]point{}
		s.pace.Restart()
	case s.course[0].at.IsZero():
		s.course[0] = point{time.Now(), p.Done}
		s.course[1] = s.course[0]
	case time.Since(s.course[1].at) > rateSpan:
		s.course = [2]point{s.course[1], {time.Now(), p.Done}}
	}
	s.count()
	if c.host.cfg.LowOnMemory() || ok && (s.paced(p) || !s.room()) {
		return nil
	}
	if ok && p.BytesAhead > uint64(c.host.cfg.MirrorLimits.FrameBytes) {
		// The budget learns of a piece only once it is read, so all queues could find room there at once. Two read at a time.
		pool := c.host.cfg.Pools.Sync
		half := pool.Limit() - pool.Limit()/2
		if !pool.TryTake(half) {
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

// paced says whether the throughput limit lets nothing be sent now. The copy looks again when it does.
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

// release handles what waited for a blocking synchronisation.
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

// count tells the host's budget what this copy has under way.
func (s *syncing) count() {
	now := s.spare[:0]
	if s.c.replica != nil && !s.c.failed {
		s.c.replica.SyncAhead(func(m gm.Member, ahead, unstored int) {
			now = append(now, throttle.Underway{Node: m.Node, Ahead: ahead, Unstored: unstored})
		})
	}
	s.c.host.budget.Replace(s.underway, now)
	s.underway, s.spare = now, s.underway
}

// room says whether this copy may send more now; if not, it looks again soon.
func (s *syncing) room() bool {
	if len(s.full) > 0 {
		return false // SyncRoom follows, or the link's end
	}
	budget := &s.c.host.budget
	throughput := uint64(0)
	if limit := s.c.host.cfg.SyncThroughput; limit != nil {
		throughput = limit()
	}
	if budget.Room(s.underway, throughput) {
		return true
	}
	s.lookAgain()
	return false
}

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
	p, ok := s.c.replica.Syncing()
	if !ok {
		return
	}
	f.Syncing, f.SyncMessages, f.SyncToGo, f.SyncBytes, f.SyncBytesToGo = true, p.Done, p.ToGo, p.Bytes, p.BytesAhead
	from := s.course[0]
	if from.at.IsZero() || p.Done < from.done {
		return
	}
	f.SyncRate = float64(p.Done-from.done) / max(time.Since(from.at).Seconds(), 0.001)
	if f.SyncRate > 0 {
		f.SyncTimeToGo = float64(p.ToGo) / f.SyncRate
	}
}
