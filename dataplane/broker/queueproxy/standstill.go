package queueproxy

import (
	"slices"
	"time"
)

// AwaitedMasters are those of some nodes with a master that has confirmed nothing for so long, while a publisher has
// waited for it and a mirror could take over. Unless no node is asked for, it visits every proxy.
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

// hasSuccessor is false for a queue that would stop without its master's node, which is worse than being slow.
func (p *Proxy) hasSuccessor() bool {
	q, known := p.table.cfg.Node.Queue(p.id)
	if !known {
		return false
	}
	_, synchronised := q.Mirrors()
	return len(synchronised) > 0
}

// awaitedSince returns the master's node if a publisher has waited for it in vain since then.
func (p *Proxy) awaitedSince(since time.Duration) (node string, awaited bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.confirms == nil || p.confirms.last > since {
		return "", false
	}
	for _, c := range p.channels {
		if c.awaitsConfirm(p, since) {
			return p.core.Master().Name, true
		}
	}
	return "", false
}

// awaitsConfirm says whether the channel's oldest publish to a queue had come by then, and is to be confirmed.
func (c *Channel) awaitsConfirm(p *Proxy, since time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	open := &c.uses[p].published.seqs
	return open.Len() > 0 && open.At(0).seq != 0 && open.At(0).came <= since
}
