package queueproxy

import (
	"slices"
	"time"
)

// This file gives the failure detector evidence against a node whose links lose packets. Such a node still answers heartbeats, but its
// masters may confirm nothing. Declaring the node down then lets the mirrors take over.

// AwaitedMasters returns those of the nodes in among that have a stalled master. A master is stalled if it has confirmed nothing for the
// duration long, a publisher has waited for it all that time, and a mirror could take over. AwaitedMasters visits every proxy, unless among
// is empty.
func (t *Table) AwaitedMasters(among []string, long time.Duration) (nodes []string) {
	if len(among) == 0 {
		return nil
	}
	since := time.Since(t.began) - long
	for _, p := range t.all() {
		node, awaited := p.awaitedSince(since)
		if awaited && slices.Contains(among, node) && !slices.Contains(nodes, node) && p.hasSuccessor() {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// hasSuccessor reports whether the queue has a synchronised mirror. Without one, the queue would stop if its master's node were declared
// down, which is worse than being slow.
func (p *Proxy) hasSuccessor() bool {
	q, known := p.table.cfg.Node.Queue(p.id)
	if !known {
		return false
	}
	_, synchronised := q.Mirrors()
	return len(synchronised) > 0
}

// awaitedSince returns the master's node if a publisher has waited for a confirm since the time since, and the queue
// has confirmed nothing after that time. Times count from the table's beginning.
func (p *Proxy) awaitedSince(since time.Duration) (node string, awaited bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.confirms != nil && p.confirms.last > since {
		return "", false
	}
	for _, c := range p.channels {
		if c.awaitsConfirm(p, since) {
			return p.core.Master().Name, true
		}
	}
	return "", false
}

// awaitsConfirm reports whether the channel has an unanswered publish to a queue that wants a confirm, and had come by the time since.
// Publishes that want no confirm, such as a device's with QoS 0, may be ahead of it, and may even fill the proxy so that it is held.
func (c *Channel) awaitsConfirm(p *Proxy, since time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	use := c.queueUses[p]
	if use.published.awaitsConfirm(since) || use.repeated.awaitsConfirm(since) {
		return true
	}
	return slices.ContainsFunc(c.held[p], func(h heldPublish) bool { return h.seq != 0 && h.arrivedAt <= since })
}

// awaitsConfirm reports whether the oldest unanswered publish that wants a confirm had come by the time since.
func (n *numbering) awaitsConfirm(since time.Duration) bool {
	for i := range n.seqs.Len() {
		if at := n.seqs.At(i); at.seq != 0 && at.seq != wasAnswered {
			return at.arrivedAt <= since
		}
	}
	return false
}
