package mirror

import (
	"maps"
	"slices"

	"warren/dataplane/storage/backingqueue"
)

// The rules that the simulation asserts after every input of a copy (mirroring.md, The states of a copy).

// watchedStore checks everything that a copy deletes.
type watchedStore struct {
	backingqueue.Queue
	n *simNode
}

func (w watchedStore) Remove(rs []backingqueue.Range) (backingqueue.LSN, error) {
	for _, g := range rs {
		w.checkDeleted(g)
	}
	return w.Queue.Remove(rs)
}

func (w watchedStore) Truncate(seq uint64) (backingqueue.LSN, error) {
	w.checkDeleted(backingqueue.Range{First: seq, Last: ^uint64(0)})
	return w.Queue.Truncate(seq)
}

func (w watchedStore) SetMeta(meta []byte) (backingqueue.LSN, error) {
	lsn, err := w.Queue.SetMeta(meta)
	if err == nil && slices.ContainsFunc(w.Queue.Origins(), isUnsureMark) {
		return w.CloseOrigin(unsureRef)
	}
	return lsn, err
}

func (w watchedStore) Origins() []backingqueue.Origin {
	return slices.DeleteFunc(w.Queue.Origins(), isUnsureMark)
}

// checkDeleted: a copy deletes a persistent message that may have been confirmed only if a consumer has acknowledged it,
// if it has just set the message aside, or if the queue has stored it anew since.
func (w watchedStore) checkDeleted(g backingqueue.Range) {
	s := w.n.s
	for seq, ok := w.Next(g.First); ok && seq <= g.Last; seq, ok = w.Next(seq + 1) {
		e, _, _ := w.Get(seq)
		id := decodeID(e.Message.Body)
		_, acked := s.acked[id]
		superseded := decodeEpoch(e.Message.Body) != s.placed[id]
		if e.Message.Persistent && s.promised[id] && !acked && !superseded && !w.n.aside[id] {
			s.fail("%s deletes id %d at position %d, which may have been confirmed and was never removed", w.n.name, id, seq)
		}
	}
}

// checkCount: a master's count of lost persistent messages is not too low, unless it is marked as unknown.
func (s *sim) checkCount(n *simNode) {
	r := n.rep
	counted, unknown := r.Losses()
	if unknown || r.term.Epoch != s.rec().epoch {
		return
	}
	held := r.ids()
	var lost []uint64
	for id := range s.promised {
		if _, acked := s.acked[id]; s.published[id].persistent && !acked && !held[id] {
			lost = append(lost, id)
		}
	}
	if len(lost) > int(counted) {
		slices.Sort(lost)
		s.fail("%s counts %d messages as lost, but lacks the ids %v", n.name, counted, lost)
	}
	if len(lost) > 0 {
		s.Counted++
	}
}

// copyState has the names of a copy's link, content and extent.
type copyState [3]string

var closedState = copyState{"closed", "closed", "closed"}

func stateOf(r *Replica) copyState {
	return copyState{r.copyState.Link().String(), r.copyState.Content().String(), r.copyState.Extent().String()}
}

// transition is a change of one part of a copy's state.
type transition struct{ from, to string }

// transitions are those of the diagram. The histories must take each of them.
var transitions = []transition{
	{"closed", "detached"}, {"detached", "following"}, {"detached", "waiting"}, {"waiting", "following"},
	{"following", "waiting"}, {"following", "detached"},

	{"closed", "intact"}, {"closed", "known gaps"}, {"closed", "unknown gaps"}, {"intact", "known gaps"}, {"known gaps", "written off"}, {"intact", "foreign"},
	{"known gaps", "intact"}, {"written off", "intact"}, {"unknown gaps", "intact"}, {"foreign", "intact"},

	{"closed", "current"}, {"closed", "outdated"}, {"outdated", "current"}, {"current", "partial"}, {"partial", "current"},
}

// rareTransitions are allowed, too. Each needs two faults of one copy at once.
var rareTransitions = []transition{{"written off", "known gaps"}, {"known gaps", "foreign"}}

// checkState checks the invariants, and notes the transitions since before.
func (s *sim) checkState(n *simNode, r *Replica, before copyState) {
	now := stateOf(r)
	for i := range now {
		step := transition{before[i], now[i]}
		if step.from == step.to {
			continue
		}
		s.taken[step]++
		if !slices.Contains(transitions, step) && !slices.Contains(rareTransitions, step) {
			s.fail("%s goes from %s to %s", n.name, step.from, step.to)
		}
	}
	link, content, extent := now[0], now[1], now[2]
	trusted := content == "intact" || content == "written off"
	reconciled := !r.meta.unreconciled || extent == "partial"
	switch {
	case r.Synchronised() && (!trusted || !reconciled || extent == "outdated"):
		s.fail("%s is synchronised and %v", n.name, now)
	case link == "waiting" && (!r.meta.unreconciled || r.meta.baselineKnown):
		s.fail("%s waits, and its disk does not say so: %+v", n.name, r.meta)
	case link == "following" && (content == "unknown gaps" || content == "foreign" || extent != "current"):
		s.fail("%s is %v", n.name, now)
	case r.role == Master && (link != "following" || content != "intact"):
		s.fail("%s acts and is %v", n.name, now)
	}
}

// checkTwoDisks: when a master calls an origin's publishes after from, up to to, confirmable, another node has them on its disk.
func (s *sim) checkTwoDisks(master *simNode, origin backingqueue.OriginID, from, to uint64) {
	if !master.rep.assignment.TwoDisks || s.mode.ruin || s.mode.damage {
		return
	}
	elsewhere := maps.Clone(s.owed)
	for _, n := range s.nodes {
		for e := range n.store.OnDisk(simQueue) {
			elsewhere[decodeID(e.Message.Body)] = elsewhere[decodeID(e.Message.Body)] || n != master
		}
	}
	for _, id := range slices.Sorted(maps.Keys(master.rep.ids())) {
		k := s.published[id]
		_, acked := s.acked[id]
		if k.origin == origin && k.number > from && k.number <= to && k.persistent && !s.promised[id] && !acked && !elsewhere[id] {
			s.fail("%s confirms id %d on one disk", master.name, id)
		}
	}
}
