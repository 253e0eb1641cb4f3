package state

import (
	"cmp"
	"slices"

	"warren/metadata/base/clock"
	"warren/metadata/policy"
)

// This file says which removed messages a queue keeps, and holds the orders to forget them (docs/design/removed-messages.md, Erasure).

const (
	// numForgetRemoved and numDatePurge are the numbers of the commands; see command.go.
	numForgetRemoved = 270
	numDatePurge     = 271
	// MaxErasures is how many orders to forget the cluster remembers. Beyond it, the oldest order no longer reaches a node that is away.
	MaxErasures = 100_000
	// maxFinalPurges is how many FinalPurges the cluster remembers.
	maxFinalPurges = 10_000
)

// MayKeepRemoved reports whether the queue is of a kind whose removed messages can be kept. The other kinds have nothing on disk, vanish
// with their connection, or drop old messages as their purpose.
func (q *Queue) MayKeepRemoved() bool {
	return q.Durable && !q.Exclusive && q.Type != Stream && !IsHistoryQueue(q.Name) && !q.IsTable()
}

// KeepsRemoved returns the value of the policy key keep-removed that applies to the queue.
func (q *Queue) KeepsRemoved() string {
	if !q.MayKeepRemoved() {
		return policy.KeepNone
	}
	if value, set := q.Effective.String(policy.KeepRemoved); set {
		return value
	}
	return policy.KeepUnconsumed
}

// DatePurge (FeatureRelease9) raises a queue's PurgedAt. The master proposes it after a purge, and does not wait for the result.
type DatePurge struct {
	Queue uint64     `msgpack:"q"`
	At    clock.Even `msgpack:"t"`
}

func (*DatePurge) number() uint16 { return numDatePurge }

func (s *State) datePurge(c *DatePurge) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if ok && c.At > q.PurgedAt {
		q.PurgedAt = c.At
		s.putQueue(q)
	}
	return r
}

// FinalPurge is the last purge of a queue that was then deleted without a tombstone.
type FinalPurge struct {
	Queue uint64     `msgpack:"q"`
	At    clock.Even `msgpack:"t"`
}

// FinalPurges returns the most recent of these purges. From them, a standby learns that the messages of a queue which was deleted empty had
// been purged and not consumed. The caller must not change the result.
func (s *State) FinalPurges() []FinalPurge { return slices.Clip(s.finalPurges) }

// noteFinalPurge is called for a queue that is deleted without a tombstone. PurgedAt is 0 without FeatureRelease9, so nodes of earlier
// releases have the same state. The list is only appended to, so an Image may share it.
func (s *State) noteFinalPurge(q *Queue) {
	if q.PurgedAt != 0 {
		s.finalPurges = append(s.finalPurges[max(0, len(s.finalPurges)-maxFinalPurges+1):], FinalPurge{q.ID, q.PurgedAt})
	}
}

// ErasureScope selects queues of a virtual host: the one with the ID Queue, and all that have had the Name. With neither, it selects all.
type ErasureScope struct {
	Vhost string `msgpack:"v,omitempty"`
	Name  string `msgpack:"n,omitempty"`
	Queue uint64 `msgpack:"q,omitempty"`
}

// IsWholeVhost reports whether the scope selects all queues of its virtual host.
func (e ErasureScope) IsWholeVhost() bool { return e.Queue == 0 && e.Name == "" }

// Erasure is an order to forget the messages that some queues have removed. Immutable.
type Erasure struct {
	Number uint64       `msgpack:"i"` // grows with each order
	Scope  ErasureScope `msgpack:"s"`
	// Until is the time of the last removal that is forgotten. It is 0 for a queue that was destroyed, all of whose removals are forgotten.
	Until clock.Even `msgpack:"t,omitempty"`
}

// ForgetRemoved (FeatureRelease9) has all nodes erase the messages that some queues have removed up to the time Until. It also drops the
// orders from before the time Outdated, whose messages no node keeps any more.
type ForgetRemoved struct {
	Scope    ErasureScope `msgpack:"s"`
	Until    clock.Even   `msgpack:"t"`
	Outdated clock.Even   `msgpack:"o"`
}

func (*ForgetRemoved) number() uint16 { return numForgetRemoved }

// Erasures returns the orders to forget whose numbers are above the given one, ascending. The caller must not change the result.
func (s *State) Erasures(after uint64) []Erasure {
	i, _ := slices.BinarySearchFunc(s.erasures, after+1, func(e Erasure, number uint64) int { return cmp.Compare(e.Number, number) })
	return slices.Clip(s.erasures[i:])
}

// LastErasure returns the number of the newest order to forget, or 0.
func (s *State) LastErasure() uint64 {
	if len(s.erasures) == 0 {
		return 0
	}
	return s.erasures[len(s.erasures)-1].Number
}

func (s *State) forgetRemoved(c *ForgetRemoved) Result {
	// A node's time may be ahead of the next proposer's, so an order that replaces another keeps the later of the two times.
	next, kept := Erasure{Number: s.nextErasure(), Scope: c.Scope, Until: max(c.Until, 1)}, []Erasure(nil)
	for _, e := range s.erasures {
		switch {
		case e.Until != 0 && e.Until < c.Outdated:
			kept = slices.DeleteFunc(kept, func(earlier Erasure) bool { return earlier.Until < c.Outdated }) // includes the undated ones
		case e.Until != 0 && e.Scope == c.Scope:
			next.Until = max(next.Until, e.Until)
		default:
			kept = append(kept, e)
		}
	}
	s.erasures = kept
	s.addErasure(next)
	return Result{}
}

// eraseRemovedOf orders the nodes to forget all that a destroyed queue has removed.
func (s *State) eraseRemovedOf(q *Queue) {
	if s.FeatureEnabled(FeatureRelease9) && !q.Exclusive && q.Type != Stream { // a transient queue may have been durable
		s.addErasure(Erasure{Number: s.nextErasure(), Scope: ErasureScope{Queue: q.ID}})
	}
}

// nextErasure returns the number of the next order. One command can give several.
func (s *State) nextErasure() uint64 { return max(s.index, s.LastErasure()+1) }

// addErasure only appends to the list, so an Image may share it.
func (s *State) addErasure(e Erasure) {
	s.erasures = append(s.erasures[max(0, len(s.erasures)-MaxErasures+1):], e)
}
