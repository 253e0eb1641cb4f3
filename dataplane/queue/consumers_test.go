package queue

import (
	"slices"
	"testing"

	"warren/dataplane/queue/protocol"
)

// Nothing takes consumers out of their line while the queue is empty, or while a higher priority gets all messages.
func TestEndedConsumersLeaveTheLineOfAnIdleQueue(t *testing.T) {
	p := New(Options{})
	p.reset()
	n := p.node(protocol.NodeID{Name: "a"})
	n.attached = true
	staying := []uint64{1, 500}
	for id := uint64(1); id <= 1000; id++ {
		p.consume(n, &protocol.Consumer{ID: id}, 0)
		if !slices.Contains(staying, id) {
			p.dropConsumer(n.consumers[id])
		}
	}
	if got := p.consumers.groups[0].line.Len(); got > 2*len(staying) {
		t.Errorf("the line keeps %d consumers, of which %d are left", got, len(staying))
	}
	var served []uint64
	for c := p.consumers.next(); c != nil; c = p.consumers.next() {
		served = append(served, c.args.ID)
	}
	if !slices.Equal(served, staying) {
		t.Errorf("consumers are served in the order %v, want %v", served, staying)
	}
}
