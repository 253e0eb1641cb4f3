package simulation

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/metadata/state"
)

// proposalTime is how long the copies of fit nodes may take to open their stores, ask each other, and have a proposal committed.
const proposalTime = 3 * time.Second

// outageCheck checks that each outage of a queue ends as mastership.OutageOf predicts, which is what operators are told:
//
//   - An outage that ends by itself does so in time, and on one of the predicted nodes. The time runs only while the queue's record
//     and the nodes' records stay the same, and each node is either fit or declared down.
//   - Any other outage ends only through the return of a node, or through an operator.
//
// The check has no goroutine or timer, so it does not change a history. It looks for overdue queues before each change of the metadata.
type outageCheck struct {
	c *Cluster

	mu           sync.Mutex
	index        uint64
	outages      map[uint64]predictedOutage // by the ID of the queue
	down         map[string]bool            // the nodes that are declared down or forgotten
	nodesChanged time.Time
	promoted     map[string]bool // by name, the queues for which an operator has ordered a promotion since they went down
	wrong        []string
}

// predictedOutage is the record of a queue that is down, with its prediction.
type predictedOutage struct {
	mastership.Outage
	queue *state.Queue
	since time.Time
}

func (o predictedOutage) awaitsOneOf(nodes []string) bool {
	return slices.ContainsFunc(nodes, func(node string) bool { return slices.Contains(o.Awaited, node) })
}

func (o predictedOutage) hasOtherPolicyThan(q *state.Queue) bool {
	return o.queue.Effective.JSON() != q.Effective.JSON()
}

// checkOutages has a cluster whose nodes have not started yet report its metadata to a new check.
func (c *Cluster) checkOutages() {
	c.outages = &outageCheck{c: c, outages: map[uint64]predictedOutage{}, down: map[string]bool{}, promoted: map[string]bool{}}
}

// operatorPromotes is called before an operator orders the promotion of a copy. A nil check does nothing.
func (k *outageCheck) operatorPromotes(queue string) {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.promoted[queue] = true
}

// observe follows one entry of the metadata, as the first node applies it. A nil check does nothing.
func (k *outageCheck) observe(index uint64, changes []state.Change) {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if index <= k.index {
		return
	}
	k.index = index
	k.findOverdue()
	var nodes []string // those whose records the entry changes
	for _, c := range changes {
		switch {
		case c.Kind == state.NodeForgotten:
			nodes, k.down[c.OldNode.Name] = append(nodes, c.OldNode.Name), true
		case c.Node != nil:
			nodes, k.down[c.Node.Name] = append(nodes, c.Node.Name), !c.Node.Status.Up()
		}
	}
	if len(nodes) > 0 {
		k.nodesChanged = time.Now()
	}
	for _, c := range changes {
		switch q := c.Queue; {
		case q == nil && c.OldQueue != nil:
			delete(k.outages, c.OldQueue.ID)
		case q == nil:
		case q.Status == state.QueueDown:
			next := predictedOutage{mastership.OutageOf(q), q, time.Now()}
			if o, wasDown := k.outages[q.ID]; wasDown && !o.Kind.EndsByItself() && next.Kind.EndsByItself() {
				k.judgeTurn(o, q, nodes)
			}
			k.outages[q.ID] = next
		default:
			if o, wasDown := k.outages[q.ID]; wasDown {
				k.judgeEnd(o, q, nodes)
				delete(k.outages, q.ID)
				delete(k.promoted, q.Name)
			}
		}
	}
}

// findOverdue complains about the queues that should have continued by themselves by now.
func (k *outageCheck) findOverdue() {
	for _, id := range slices.Sorted(maps.Keys(k.outages)) {
		o, limit := k.outages[id], mastership.WaitAlone+proposalTime
		if o.Kind != mastership.Resumes {
			limit += k.c.Nodes[0].conf.Timing.RecoveryWait
		}
		if from := time.Now().Add(-limit); o.Kind.EndsByItself() && o.since.Before(from) && k.calmSince(from) {
			k.complain(o, "is still down after %s without a fault", limit)
			delete(k.outages, id)
		}
	}
}

// calmSince says whether, from the given time until now, a majority of the nodes has been fit, and all others have been declared down.
func (k *outageCheck) calmSince(from time.Time) bool {
	fit := 0
	for _, n := range k.c.Nodes {
		if n.fitSince(from) {
			fit++
		} else if !k.down[n.Name()] {
			return false
		}
	}
	return 2*fit > len(k.c.Nodes) && k.nodesChanged.Before(from)
}

// judgeTurn checks that an outage which was not to end by itself has got a cause to do so. The usual cause is the return of an awaited
// node. Another node may return with a better disk than it had, and a new policy may allow a deferred promotion again.
func (k *outageCheck) judgeTurn(o predictedOutage, q *state.Queue, nodes []string) {
	if o.awaitsOneOf(nodes) {
		k.c.situations.reach(outageEnded + string(o.Kind))
	} else if len(nodes) == 0 && !o.hasOtherPolicyThan(q) {
		k.complain(o, "is about to continue, although no node has returned")
	}
}

// judgeEnd compares the end of an outage with its last prediction. q is the record of the queue that runs again, and nodes are the nodes
// that have come, gone or been forgotten in the same entry.
func (k *outageCheck) judgeEnd(o predictedOutage, q *state.Queue, nodes []string) {
	byOperator := k.promoted[q.Name] || o.hasOtherPolicyThan(q) // a new policy may accept a loss
	byNode := o.awaitsOneOf(nodes)
	// A candidate that finds its disk damaged reports that, and the report can make another copy continue with a loss at once.
	byDamage := o.Kind != mastership.FallsBack && q.LastLossEpoch == q.Epoch
	switch {
	case byOperator:
	case o.Kind.EndsByItself() && slices.Contains(o.From, q.Master):
		k.c.situations.reach(outageEnded + string(o.Kind))
	case o.Kind.EndsByItself() && (byNode || byDamage):
	case byNode && o.Kind != mastership.AwaitsOperator:
		k.c.situations.reach(outageEnded + string(o.Kind))
	default:
		k.complain(o, "has continued on %s", q.Master)
	}
	if k.promoted[q.Name] && o.Kind == mastership.AwaitsOperator {
		k.c.situations.reach(outageEnded + string(o.Kind))
	}
}

func (k *outageCheck) complain(o predictedOutage, format string, args ...any) {
	k.wrong = append(k.wrong, fmt.Sprintf("an outage does not end as predicted\nat %s, queue %s %s; the prediction of %s was %+v, for %+v",
		k.c.age(time.Now()), o.queue.Name, fmt.Sprintf(format, args...), k.c.age(o.since), o.Outage, *o.queue))
}

// complaints returns the outages that have not ended as predicted. A nil check has none.
func (k *outageCheck) complaints() []string {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.findOverdue()
	return slices.Clone(k.wrong)
}
