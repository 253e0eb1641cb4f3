package detector

import (
	"context"
	"slices"
	"sync"
	"time"

	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// gonePoll is how often a new leader checks again on the nodes that have not answered.
const gonePoll = 10 * time.Millisecond

// FindFailed is called by a new leader before it accepts changes, so that no command places a master on a node that has died with the old
// leader. It returns those of the incarnations in up that are to be declared down. It waits until each of the remaining ones has answered a
// heartbeat, or ctx ends. It implements metadata/raftstore's Prober.
func (d *Detector) FindFailed(ctx context.Context, up []state.NodeIncarnation) []state.DownNode {
	then := d.cfg.Clock()
	ctx, cancel := context.WithCancel(ctx)
	var checks sync.WaitGroup
	defer checks.Wait()
	defer cancel()
	for _, of := range up {
		if of.Node != d.cfg.Self {
			// Ask each node for an immediate heartbeat, and meanwhile look for evidence that it has crashed.
			d.send(of.Node, true)
			checks.Go(func() { d.noteRefusals(d.checkCrash(ctx, of)) })
		}
	}
	for {
		d.mu.RLock()
		news := d.heard // closed when the next heartbeat arrives
		d.mu.RUnlock()
		down, open := d.classify(then, up)
		// A restarted node can vote before its first heartbeat arrives. The verdict on its former incarnation must wait for that heartbeat.
		open = open || (len(down) > 0 && !d.mayCommitNow(down))
		if !open || !retry.SleepOr(ctx, gonePoll, news) {
			return records(down)
		}
	}
}

// classify sorts the incarnations in up for FindFailed. down lists those that are to be declared down, including an earlier incarnation of this
// node. open is true while some other incarnation is not down and has not been heard since the time then.
func (d *Detector) classify(then time.Duration, up []state.NodeIncarnation) (down []downVerdict, open bool) {
	all := d.absentVerdicts()
	d.mu.RLock()
	defer d.mu.RUnlock()
	c := d.core
	for _, of := range up {
		switch i := slices.IndexFunc(all, func(n downVerdict) bool { return n.place() == of }); {
		case i >= 0:
			down = append(down, all[i])
		case c.nodes[of.Node] != nil && !c.nodes[of.Node].Status.Up(): // it has been declared down or has stopped meanwhile
		case of.Node != c.self:
			open = open || !c.heardSince(then, of)
		case of.Incarnation != c.incarnation:
			down = append(down, c.down(then, of, superseded))
		}
	}
	return down, open
}

// heardSince says whether that incarnation was heard after then.
func (c *core) heardSince(then time.Duration, of state.NodeIncarnation) bool {
	p := c.peers[of.Node]
	return p != nil && p.everHeard && p.incarnation == of.Incarnation && p.heard > then
}
