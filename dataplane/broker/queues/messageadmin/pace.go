package messageadmin

import (
	"maps"
	"math"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/queue/selection"
)

// This file estimates how many messages an operator's tool may put into a queue with a time to live, so that its consumers get them before
// they expire.

// sample holds a queue's counters of consumed and expired messages at one time.
type sample struct {
	at                time.Time
	finished, expired uint64
}

// pace holds two recent samples of a queue, from which its consumers' rate is estimated. The queue's own rates react too slowly for a tool
// that fills it within milliseconds.
type pace struct{ older, newer sample }

// recordSample records a sample, and returns an older one to compare it with: the first, or one that is at least selection.RoomWait old.
func (s *Service) recordSample(queue uint64, now sample) sample {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.paces, func(_ uint64, p pace) bool { return now.at.Sub(p.newer.at) > 2*selection.RoomWait })
	p, known := s.paces[queue]
	switch {
	case !known, now.finished < p.newer.finished: // a new master has restarted the counters
		p = pace{now, now}
	case now.at.Sub(p.newer.at) >= selection.RoomWait:
		p = pace{p.newer, now}
	}
	s.paces[queue] = p
	return p.older
}

// consumableInTime estimates how many more messages a queue's consumers would receive within half of the time to live, ttl. Until they are seen to be
// faster, they are assumed to take one message per selection.RoomWait, the slowest rate that a tool waits for.
func (s *Service) consumableInTime(queue uint64, f *info.Figures, ttl time.Duration) int64 {
	now := sample{time.Now(), f.MessageStats.Count(info.Acked, info.DeliveredNoAck, info.GetNoAck) + f.Discarded.Rejected, f.Discarded.Expired}
	then := s.recordSample(queue, now)
	rate := float64(now.finished-then.finished) / max(now.at.Sub(then.at), time.Second).Seconds()
	backlog := int64(min(max(rate, 1/selection.RoomWait.Seconds())*ttl.Seconds()/2, math.MaxInt32))
	// One message may always wait if the consumers hold nothing, or if the time to live is at least a second and no message has expired
	// since the older sample.
	if idle := f.MessagesUnacknowledged == 0; idle || ttl >= time.Second && now.expired == then.expired {
		backlog = max(backlog, 1)
	}
	return backlog - int64(f.MessagesReady)
}
