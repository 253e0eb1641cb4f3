package queue

import (
	"sort"

	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// This file decides when an origin, a source of numbered publishes such as a channel, may be closed. Its entry in the stored table of
// origins has two purposes. First, the entry detects repeated publishes, which a channel that is gone no longer sends. Second, it finds a
// message by origin and number when a node knows only the position that the message had under an earlier master. That happens when a
// consumer holds a message that only the old master had, and the repeated publish is stored at another position. So the entry stays as long
// as a node has such a message outstanding, which "pins" the origin. It also stays until every node has attached to a new master, because
// until then the master does not know which node holds which message.

// pin keeps the origin open for a message that is outstanding under another position than it has here.
func (p *Process) pin(id backingqueue.OriginID) *backingqueue.OriginID {
	p.pins[id]++
	return &id
}

// unpin takes a pin back; id may be nil. The caller calls closeUnpinned later, once the acknowledged messages are
// removed.
func (p *Process) unpin(id *backingqueue.OriginID) {
	if id == nil {
		return
	}
	p.pins[*id]--
	if p.pins[*id] == 0 {
		delete(p.pins, *id)
		p.unpinned = append(p.unpinned, *id)
	}
}

// closeUnpinned closes the origins that have lost their last pin, if nothing else keeps them open.
func (p *Process) closeUnpinned() {
	if len(p.unpinned) == 0 {
		return
	}
	ids := p.unpinned
	p.unpinned = nil
	for _, id := range ids {
		if o := p.origins[id]; o != nil {
			p.closeIfStable(o)
		}
	}
	p.closeOrphans()
}

// mayClose reports whether no node can need the origin's entry to find a message: all nodes have attached, and nothing pins the origin.
func (p *Process) mayClose(id backingqueue.OriginID) bool {
	return p.state == serving && p.pins[id] == 0
}

// closeOrphans closes the stored origins of channels that no longer exist: their node is down, or has attached without
// naming them.
func (p *Process) closeOrphans() {
	if p.originTable == nil || p.state != serving {
		return
	}
	for _, line := range p.originTable.Origins() {
		id := protocol.NodeID{Name: line.ID.Node, Incarnation: line.ID.Incarnation}
		n := p.nodes[id]
		// An entry without a node belongs to a dead letter or a restore, not to a channel. An entry also stays if its origin is in use, or
		// if its node is up and may still name the origin when it attaches.
		if line.ID.Node == "" || p.origins[line.ID] != nil || (p.isUp(id) && (n == nil || !n.attached)) || !p.mayClose(line.ID) {
			continue
		}
		p.fail("close an origin", p.b.CloseOrigin(line.ID)) // fail ignores a nil error
	}
}

// originsWhere returns the origins that the predicate selects, in a fixed order.
func (p *Process) originsWhere(which func(*originState) bool) []*originState {
	var os []*originState
	for _, o := range p.origins {
		if which(o) {
			os = append(os, o)
		}
	}
	sort.Slice(os, func(i, j int) bool {
		return compareMissing(missingKey{origin: os[i].id}, missingKey{origin: os[j].id}) < 0
	})
	return os
}

// Sources returns the origins of the dead letters that this queue has received and still remembers, and those of open restores. The owner
// asks the letters' source queues which of them will never be sent again, and passes those to ForgetSources, so that the table of origins
// does not grow for ever.
func (p *Process) Sources() (ids []backingqueue.OriginID) {
	if p.originTable == nil || p.state != serving || !p.sources {
		return nil
	}
	// p.sources says that the table may have such entries. The flag stays false if none is found, which spares later calls the search.
	p.sources = false
	for _, line := range p.originTable.Origins() {
		if IsLetter(line.ID) {
			p.sources = true
			ids = append(ids, line.ID)
		}
	}
	return ids
}

// ForgetSources closes the origins of dead letters whose source queues will never send them again.
func (p *Process) ForgetSources(ids []backingqueue.OriginID) error {
	for _, id := range ids {
		if p.state != serving || p.err != nil || !IsLetter(id) {
			continue
		}
		if o := p.origins[id]; o != nil {
			p.detachOrigin(o)
		} else if p.mayClose(id) {
			// The origin of a dead letter has a single publish, whose number is 1.
			p.forgetMissingUpTo(id, 1)
			p.fail("close an origin", p.b.CloseOrigin(id))
		}
	}
	return p.err
}
