package forecast

import (
	"slices"

	"warren/metadata/placement"
	"warren/metadata/state"
)

// Fate is what becomes of one queue, provided that the cluster keeps its majority.
type Fate struct {
	Before *state.Queue
	After  *state.Queue // nil: it is deleted
	// Loses: the queue continues without confirmed messages, or their last copy is destroyed.
	Loses bool
	// Returns: those messages are only missing until a node is back, since a complete copy survives as a holder.
	Returns bool
	// LosesHolder: a copy is destroyed that may have messages which the queue lacks already. It implies Loses.
	LosesHolder bool
	// Replicated: the queue is meant to have several copies, and the cluster has the nodes for that.
	Replicated bool
	// TooFewNodes: even when all nodes that remain are up, the queue has fewer copies than a confirm needs.
	TooFewNodes bool
	// Homeless: the queue's policy lists its nodes, and none of them remains.
	Homeless bool

	masterFailed bool // the node of its last master is down without having stopped in good order
}

func (f *Fate) conclude(after *state.Queue, nodesBefore, nodesAfter []*state.Node, destroyed []string) {
	f.After = after
	f.Replicated = len(f.Before.Members)-len(f.Before.Holders()) > 1 || f.Before.CopiesWanted(nodesBefore) > 1
	if mode, _, listed := f.Before.Effective.Placement(); mode == placement.ModeNodes {
		allowed := func(n *state.Node) bool { return slices.Contains(listed, n.Name) }
		f.Homeless = slices.ContainsFunc(nodesBefore, allowed) && !slices.ContainsFunc(nodesAfter, allowed)
	}
	f.masterFailed = slices.ContainsFunc(nodesBefore, func(n *state.Node) bool {
		return n.Name == f.Before.Master && n.Status == state.NodeDown
	})
	if after == nil {
		f.Loses = f.Before.Durable && !f.Before.Exclusive
		return
	}
	f.Returns = !f.Loses && after.LastLossEpoch > f.Before.LastLossEpoch && slices.ContainsFunc(after.Holders(), func(node string) bool {
		was, _ := f.Before.Member(node)
		return (was.Synchronised || f.Before.Vouches(node)) && !slices.Contains(destroyed, node)
	})
	f.Loses = f.Loses || after.LastLossEpoch > f.Before.LastLossEpoch
	if len(nodesAfter) < len(nodesBefore) {
		f.TooFewNodes = Unconfirmable(after, nodesAfter) && !Unconfirmable(f.Before, nodesBefore)
	}
}

// Unconfirmable says whether a queue's policy gives it fewer copies on these nodes than its ha-min-in-sync demands.
func Unconfirmable(q *state.Queue, nodes []*state.Node) bool {
	return !q.Type.ByMajority() && q.MinCopies() > 1 && q.CopiesWanted(nodes) < q.MinCopies()
}

func runs(q *state.Queue) bool { return q != nil && q.Status == state.QueueRunning }

// Deleted says whether the queue ceases to exist.
func (f Fate) Deleted() bool { return f.After == nil }

// Stops says whether the queue goes down.
func (f Fate) Stops() bool { return runs(f.Before) && f.After != nil && !runs(f.After) }

// Moves says whether the queue goes on with another master.
func (f Fate) Moves() bool {
	return runs(f.Before) && runs(f.After) && f.After.Master != f.Before.Master
}

// Refuses says whether the queue loses a synchronised copy, and runs on with too few to confirm a publish.
func (f Fate) Refuses() bool {
	return runs(f.After) && !f.After.HasMinCopies() && f.After.SynchronisedCopies() < f.Before.SynchronisedCopies()
}

// Alone says whether the queue runs on, but loses its last synchronised mirror.
func (f Fate) Alone() bool { return WithoutSpare(f.After) && !WithoutSpare(f.Before) }

// WithoutSpare says whether a queue runs without a synchronised mirror.
func WithoutSpare(q *state.Queue) bool { return runs(q) && q.SynchronisedCopies() < 2 }

// WithoutQuorum says whether a quorum queue or stream has no majority of synchronised members afterwards.
func (f Fate) WithoutQuorum() bool {
	switch q := f.After; {
	case !f.Before.DeclaredType().ByMajority():
		return false
	case !runs(q):
		return true
	case q.Type != q.DeclaredType(): // it will need one as soon as the cluster has types
		return q.SynchronisedCopies() <= len(f.Before.Members)/2
	default:
		return !q.HasMinCopies()
	}
}

// Harmed says whether a replicated queue suffers what its copies are there to prevent.
func (f Fate) Harmed() bool {
	return f.Replicated && (f.Loses || f.Deleted() || f.Stops() || f.Refuses())
}

// FailsOver says whether the queue is down since its master's node has failed, and goes on from another copy as its
// ha-promote-on-failure asks. The cluster would have done the same unasked, had that copy been up at the failure.
func (f Fate) FailsOver() bool {
	return f.masterFailed && !runs(f.Before) && runs(f.After) && !f.Before.DeclaredType().ByMajority() &&
		f.Before.Effective.HA().PromoteOnFailure == "always" && !f.Before.LossUnchosen()
}

// Where selects fates.
func (o Outcome) Where(holds func(Fate) bool) []Fate {
	return slices.DeleteFunc(slices.Clone(o.Queues), func(f Fate) bool { return !holds(f) })
}

// Only is the outcome with the fates that are selected.
func (o Outcome) Only(holds func(Fate) bool) Outcome {
	o.Queues = o.Where(holds)
	return o
}
