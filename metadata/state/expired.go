package state

import "slices"

// MaxExpired is how many expired queues the cluster remembers.
const MaxExpired = 100_000

// ExpiredQueues returns the IDs of the most recent durable queues that were deleted automatically: by x-expires, with their last consumer,
// or with their MQTT session. The backup tool reads the list to tell these queues, whose backups need not be kept, from queues that were
// lost or deleted by mistake. The caller must not change the result.
func (s *State) ExpiredQueues() []uint64 { return slices.Clip(s.expired) }

// noteExpired adds a durable queue that is being deleted automatically to ExpiredQueues. A queue that is down is left out, because it may
// hold messages that no consumer could fetch. The list is only appended to, so an Image may share it.
func (s *State) noteExpired(q *Queue) {
	if !q.Durable || q.Exclusive || q.Status == QueueDown || !s.listsExpiredQueues() {
		return
	}
	s.expired = append(s.expired[max(0, len(s.expired)-MaxExpired+1):], q.ID)
}
