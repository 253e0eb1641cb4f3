package state

import (
	"math"
	"slices"

	"warren/metadata/base/clock"
)

// Suppose that a master fails, and the queue continues from a mirror that lacks some confirmed messages. The old master's copy has then
// diverged from the queue. When its node returns, the copy quarantines the messages that the queue may lack, and the node publishes them
// again, or gives them back (docs/design/recovery.md, Diverged copies). The queue's record lists the messages that must not be given back:
// those that another node has already given back, and those that were purged.

// Numbers of the commands; see command.go.
const (
	numNotePurge = 252
	numGiveBack  = 253
)

// MaxSpans is how many spans Queue.GivenBack keeps. The oldest are forgotten, so their messages may be given back twice. It also limits the
// number of spans in Purge.Spared.
const MaxSpans = 1000

// Span names the messages to which the master of one epoch gave the positions from First to Last. Diverged copies have different messages at the
// same position, but never at the same epoch and position.
type Span struct {
	Epoch uint64 `msgpack:"e"`
	First uint64 `msgpack:"f"`
	Last  uint64 `msgpack:"l"`
}

// Contains reports whether the span has the message of that epoch and position.
func (s Span) Contains(epoch, position uint64) bool {
	return s.Epoch == epoch && s.First <= position && position <= s.Last
}

// JoinSpans appends spans to a list, which it may change. A span that continues the last one extends that one.
func JoinSpans(list []Span, more ...Span) []Span {
	for _, s := range more {
		if n := len(list); n > 0 && list[n-1].Epoch == s.Epoch && list[n-1].Last+1 == s.First {
			list[n-1].Last = s.Last
		} else {
			list = append(list, s)
		}
	}
	return list
}

// Purge says which messages a purge has removed: all that were published before the position Next of Epoch, except those in Spared.
type Purge struct {
	Epoch uint64 `msgpack:"e"`
	Next  uint64 `msgpack:"n"`
	// Spared is in ascending order. It covers the messages that were left, such as those that consumers held.
	Spared []Span `msgpack:"s,omitempty"`
	// Missing (FeatureRelease9) covers the messages that this purge or an earlier one has removed while the queue lacked them, and MissingAt
	// is the time of the last such purge. A copy that returns with those messages keeps them as removed ones.
	Missing   []Span     `msgpack:"m,omitempty"`
	MissingAt clock.Even `msgpack:"t,omitempty"`
}

// Removed returns the messages of an epoch that the purge has removed. p may be nil.
func (p *Purge) Removed(epoch uint64) []Span {
	if p == nil || epoch > p.Epoch {
		return nil
	}
	all := Span{Epoch: epoch, First: 1, Last: math.MaxUint64}
	if epoch == p.Epoch {
		all.Last = p.Next - 1
	}
	parts := []Span{all}
	for _, s := range p.Spared {
		if s.Epoch == epoch {
			parts[len(parts)-1].Last = s.First - 1
			parts = append(parts, Span{epoch, s.Last + 1, all.Last})
		}
	}
	return slices.DeleteFunc(parts, func(s Span) bool { return s.First > s.Last })
}

// NotePurge (FeatureRelease8) records a purge that an absent copy has missed. The master proposes it before it answers the purge. A purge that is
// older than the recorded one changes nothing.
type NotePurge struct {
	Queue uint64 `msgpack:"q"`
	Purge Purge  `msgpack:"p"`
}

// GiveBack (FeatureRelease8) makes GiveBackNode the only node that may return quarantined messages to a queue, and records that the messages in
// Spans have returned. Done releases that role for another node. The command is refused with CodeInUse while another node that is up has
// the role.
type GiveBack struct {
	Queue        uint64          `msgpack:"q"`
	GiveBackNode NodeIncarnation `msgpack:"g"`
	Spans        []Span          `msgpack:"s,omitempty"`
	Done         bool            `msgpack:"d,omitempty"`
}

func (*NotePurge) number() uint16 { return numNotePurge }
func (*GiveBack) number() uint16  { return numGiveBack }

// MayGetMessagesBack reports whether a copy outside the view may hold messages that could return to the queue, so that a purge must be
// recorded. Such a copy is a member that was once in the view and is not up, or a [LateCopy]. After a loss (LastLossEpoch) the result stays
// true for good, since the messages may be on a volume that no node has mounted.
func (q *Queue) MayGetMessagesBack() bool {
	absent := slices.ContainsFunc(q.Members, func(m Member) bool { return m.JoinIndex > 0 && m.State != MemberUp })
	return q.Durable && (absent || q.LastLossEpoch > 0 || len(q.LateCopies) > 0 || q.LateMessages() > 0)
}

// IsReturnedOrPurged reports whether a quarantined message must not return to the queue, because it has returned already or was purged.
func (q *Queue) IsReturnedOrPurged(epoch, position uint64) bool {
	if epoch == 0 { // the copy does not know which epoch assigned the position, so the message cannot be identified
		return false
	}
	has := func(s Span) bool { return s.Contains(epoch, position) }
	return slices.ContainsFunc(q.GivenBack, has) || slices.ContainsFunc(q.Purge.Removed(epoch), has)
}

func (s *State) notePurge(c *NotePurge) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	if was := q.Purge; was != nil && slices.Compare([]uint64{c.Purge.Epoch, c.Purge.Next}, []uint64{was.Epoch, was.Next}) < 0 {
		return r
	}
	q.Purge = &c.Purge
	s.putQueue(q)
	return r
}

func (s *State) giveBack(c *GiveBack) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	if other := q.GiveBackNode; other != nil && *other != c.GiveBackNode {
		if n, known := tableGet(&s.nodes, other.Node); known && n.Status.Up() && n.Incarnation == other.Incarnation {
			return Result{Queue: q.ID, Err: &Error{Code: CodeInUse, Kind: KindQueue, Vhost: q.Vhost, Name: q.Name,
				Detail: "node " + other.Node + " is giving messages back"}}
		}
	}
	if len(c.Spans) > 0 && q.GiveBackNode == nil && s.FeatureEnabled(FeatureRelease9) {
		return staleForQueue(q, "it has continued with a loss since %s began to give messages back", c.GiveBackNode.Node)
	}
	spans := JoinSpans(slices.Clone(q.GivenBack), c.Spans...)
	q.GivenBack, q.GiveBackNode = spans[max(0, len(spans)-MaxSpans):], &c.GiveBackNode
	if c.Done {
		q.GiveBackNode = nil
	}
	s.putQueue(q)
	return r
}
