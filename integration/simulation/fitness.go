package simulation

import (
	"sync"
	"time"
)

const (
	// metadataDelay is how long a master may take to learn that a node has come up or that a policy has changed.
	metadataDelay = time.Second
	// aftermath is how long a node that keeps running may still be unusable after its fault was mended. TCP pauses
	// before it retransmits, and the other nodes distrust a node whose links have lost packets.
	aftermath = 15 * time.Second
)

// fitness knows since when each node has been fit, for the checks of promises that hold only on such nodes. A node is
// fit if its process runs, no fault disturbs it, and the metadata list it as running and not drained. A node that has
// died is unfit at once. Only the histories of queues and of copies report all their faults here.
type fitness struct {
	mu       sync.Mutex
	faults   map[*Node]int       // how many faults disturb each node now
	calmFrom map[*Node]time.Time // when the aftermath of each node's last fault ends
}

func newFitness() *fitness { return &fitness{faults: map[*Node]int{}, calmFrom: map[*Node]time.Time{}} }

// disturb makes nodes unfit until the returned function is called, and for the aftermath unless they were restarted
// meanwhile.
func (f *fitness) disturb(nodes ...*Node) (mended func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	began := time.Now()
	for _, n := range nodes {
		f.faults[n]++
	}
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		for _, n := range nodes {
			f.faults[n]--
			if r := n.latest.Load(); r.started.Before(began) {
				f.calmFrom[n] = time.Now().Add(aftermath)
			}
		}
	}
}

// fitSince says whether the node has been fit without interruption from the given time until now.
func (n *Node) fitSince(from time.Time) bool {
	r, f := n.latest.Load(), n.c.fitness
	runningSince, running := n.c.witness.runningSince(n.Name())
	f.mu.Lock()
	defer f.mu.Unlock()
	return r != nil && r.ctx.Err() == nil && r.p.alive() && f.faults[n] == 0 && !f.calmFrom[n].After(from) &&
		running && runningSince.After(r.started) && from.Sub(runningSince) >= metadataDelay
}
