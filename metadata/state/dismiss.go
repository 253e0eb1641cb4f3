package state

import "slices"

const numDismissReserve = 220

// DismissReserve (FeatureRelease6) empties a queue's reserve: the members that have left the view but still hold every confirmed message
// (recovery.md, The reserve). The master proposes it when those members have missed a purge or an operator's removal of messages, because
// the removed messages would return if the queue later continued from one of their copies. It is refused with CodeStale if the queue is
// down or is in another epoch.
type DismissReserve struct {
	Queue uint64 `msgpack:"q"`
	Epoch uint64 `msgpack:"e"` // of the master that proposes it
}

func (*DismissReserve) number() uint16 { return numDismissReserve }

func (s *State) dismissReserve(c *DismissReserve) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	if q.Status != QueueRunning || q.Epoch != c.Epoch {
		return staleForQueue(q, "the master of epoch %d does not run it", c.Epoch)
	}
	// A queue that has just been revived from disk still lists its reserve in LastSynchronised.
	q.LastSynchronised = slices.DeleteFunc(q.LastSynchronised, func(p NodeIncarnation) bool { return q.InReserve(p.Node) })
	q.Reserve = nil
	s.putQueue(q)
	return r
}
