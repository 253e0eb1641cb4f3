package state

import "slices"

const numDismissReserve = 220

// DismissReserve (FeatureRelease6) ends a queue's reserve, which has missed a purge or an operator's removal and would undo it
// (recovery.md, The reserve). CodeStale if the queue is down, or the epoch is another.
type DismissReserve struct {
	Queue uint64 `msgpack:"q"`
	Epoch uint64 `msgpack:"e"` // of the master that proposes it
}

func (*DismissReserve) number() uint16 { return numDismissReserve }

func (s *State) dismissReserve(c *DismissReserve) Result {
	q, r, ok := s.onQueue(c.Queue)
	if !ok {
		return r
	}
	if q.Status != QueueRunning || q.Epoch != c.Epoch {
		return unfit(q, "the master of epoch %d does not run it", c.Epoch)
	}
	// A queue that has just continued from disk still has its reserve among these.
	q.LastSynchronised = slices.DeleteFunc(q.LastSynchronised, func(p Place) bool { return q.InReserve(p.Node) })
	q.Reserve = nil
	s.putQueue(q)
	return r
}
