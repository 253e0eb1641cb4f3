package simulation

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"warren/metadata/placement"
	"warren/metadata/state"
)

// secondDiskCheck checks that a confirm means two disks whenever the policy and the running nodes allow a second one.
//
// A second disk is allowed if, from before the publish until the confirm, three conditions hold. The queue's policy asks
// for a second copy. A majority of the nodes is fit, including the node that has the message. And another fit node may
// carry a copy under that policy. A node that has died is unfit at once (fitness), so the time that the cluster needs
// to notice the death excuses nothing.
type secondDiskCheck struct {
	c       *Cluster
	flushes *flushLog
	settled map[place]bool // only follow uses it, and the history calls follow for one event at a time

	mu        sync.Mutex
	published map[string]time.Time
	wrong     []string
}

// checkSecondDisks has the disks of a cluster whose nodes have not started yet report their writes to a new check.
func (c *Cluster) checkSecondDisks() *secondDiskCheck {
	k := &secondDiskCheck{
		c: c, flushes: newFlushLog(), settled: map[place]bool{},
		published: map[string]time.Time{},
	}
	for _, n := range c.Nodes {
		n.disk.flushes = k.flushes
	}
	return k
}

// publishing is called before a persistent message is sent.
func (k *secondDiskCheck) publishing(name string) {
	k.flushes.watch(name)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.published[name] = time.Now()
}

// confirmed checks the confirm of a message that was routed to the given queues.
func (k *secondDiskCheck) confirmed(name string, queues ...string) {
	disks := k.flushes.take(name)
	k.mu.Lock()
	defer k.mu.Unlock()
	published := k.published[name]
	delete(k.published, name)
	if len(disks) == 0 {
		k.wrong = append(k.wrong, fmt.Sprintf("%s is confirmed, although no disk has synced it", name))
		return
	}
	fit := slices.DeleteFunc(slices.Clone(k.c.Nodes), func(n *Node) bool { return !n.fitSince(published) })
	if len(disks) > 1 {
		if len(fit) < len(k.c.Nodes) {
			k.c.situations.reach(twoDisksDuringFault)
		}
		return
	}
	k.c.situations.reach(confirmOnOneDisk)
	holder := slices.IndexFunc(fit, func(n *Node) bool { return n.disk == disks[0] })
	if holder < 0 || 2*len(fit) <= len(k.c.Nodes) {
		return
	}
	for _, queue := range queues {
		q, ruledSince := k.c.witness.record(queue)
		if q == nil || published.Sub(ruledSince) < metadataDelay {
			continue
		}
		for _, n := range fit {
			if n != fit[holder] && allowsSecondCopy(q, n.Name()) {
				k.wrong = append(k.wrong, fmt.Sprintf("%s in %s is confirmed on one disk, although the policy allows a second one\n"+
					"only %s has synced it, and %s is fit; the message was published at %s and confirmed at %s, under %s",
					name, queue, fit[holder].Name(), n.Name(), k.c.age(published), k.c.age(time.Now()), q.Effective.JSON()))
				return
			}
		}
	}
}

// allowsSecondCopy says whether a queue may have a mirror on the node.
func allowsSecondCopy(q *state.Queue, node string) bool {
	if q.Type.ByMajority() {
		return q.Voters > 1
	}
	mode, count, listed := q.Effective.Placement()
	return mode == placement.ModeAll || count > 1 || slices.Contains(listed, node)
}

// follow checks the confirms in a history of queues. It leaves out transient messages, and routes that cross a bridge
// or a delay, on which the confirm does not come from the route's queues.
//
// A message that has left its queue before its confirm needs no second disk there. The clients know that moment only if
// a consumer settles the message, so the check also leaves out queues that remove messages by themselves.
func (k *secondDiskCheck) follow(t *Topology, e Event) {
	r := t.route(e.Message.Publisher)
	if len(r.Queues) == 0 || r.Transient || r.Far || r.Via != nil || r.Delay > 0 {
		return
	}
	switch e.Kind {
	case Published:
		k.publishing(e.Message.String())
	case Acked, Rejected:
		k.settled[place{e.Queue, e.Message}] = true
	case Confirmed:
		mayHaveLeft := func(name string) bool {
			q := t.queue(name)
			return q.AutoAck || q.polled() || k.settled[place{name, e.Message}]
		}
		k.confirmed(e.Message.String(), slices.DeleteFunc(slices.Clone(r.Queues), mayHaveLeft)...)
	}
}

// complaints returns the confirms that have broken the promise. A nil check has none.
func (k *secondDiskCheck) complaints() []string {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.wrong)
}
