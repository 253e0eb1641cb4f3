package queue

import "warren/dataplane/queue/protocol"

// Largest says that a node of an older version takes no messages larger than bytes. Larger ones wait for consumers on
// other nodes.
func (p *Process) Largest(id protocol.NodeID, bytes int64) {
	if p.largest == nil {
		p.largest = map[protocol.NodeID]int64{}
	}
	p.largest[id] = bytes
}

// fits says whether the node takes the message that is to be delivered next.
func (p *Process) fits(n *node) bool {
	most := p.largest[n.id]
	if most == 0 {
		return true
	}
	_, e, ok := p.ready.first()
	return !ok || protocol.Size(&e.Message) <= most
}

// askForHello takes the place of a Pause while a node may run 0.7.0. The node leaves its session, and its Hello is its receipt.
func (n *node) askForHello() {
	n.owesHello = true
	n.send(&protocol.Ready{Header: protocol.Header{Epoch: n.epoch}})
}
