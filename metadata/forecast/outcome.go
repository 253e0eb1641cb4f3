package forecast

import (
	"slices"

	"warren/metadata/placement"
	"warren/metadata/state"
)

// QueueOutcome is the forecast for one queue, provided that the cluster keeps its majority. Before and After are the queue's records before and
// after the simulated steps.
type QueueOutcome struct {
	Before *state.Queue
	After  *state.Queue // nil: it is deleted
	// LosesMessages: the queue continues without confirmed messages, or their last copy is destroyed.
	LosesMessages bool
	// LossIsTemporary means that the lost messages are missing only until a node is back, since a complete copy survives as a holder.
	LossIsTemporary bool
	// LosesHolder means that a copy is destroyed which may have messages that the queue already lacks. It implies LosesMessages.
	LosesHolder bool
	// Replicated: the queue is meant to have several copies, and the cluster has the nodes for that.
	Replicated bool
	// TooFewNodes: even when all nodes that remain are up, the queue has fewer copies than a confirm needs.
	TooFewNodes bool
	// NoPolicyNodeLeft: the queue's policy lists its nodes, and none of them remains.
	NoPolicyNodeLeft bool

	masterFailed bool // the node of its last master is down without a clean stop
}

// setOutcome fills in the outcome from the queue's record after the steps. destroyed lists the nodes whose copies are gone for good.
func (f *QueueOutcome) setOutcome(after *state.Queue, nodesBefore, nodesAfter []*state.Node, destroyed []string) {
	f.After = after
	// Holders do not count, since they are members only until their messages have returned.
	f.Replicated = len(f.Before.Members)-len(f.Before.Holders()) > 1 || f.Before.CopiesWanted(nodesBefore) > 1
	if mode, _, listed := f.Before.Effective.Placement(); mode == placement.ModeNodes {
		allowed := func(n *state.Node) bool { return slices.Contains(listed, n.Name) }
		f.NoPolicyNodeLeft = slices.ContainsFunc(nodesBefore, allowed) && !slices.ContainsFunc(nodesAfter, allowed)
	}
	f.masterFailed = slices.ContainsFunc(nodesBefore, func(n *state.Node) bool {
		return n.Name == f.Before.Master && n.Status == state.NodeDown
	})
	if after == nil {
		f.LosesMessages = f.Before.Durable && !f.Before.Exclusive
		return
	}
	// LastLossEpoch rises when an unsynchronised copy is promoted. That loss is temporary if a copy that was complete survives as a holder.
	// LosesMessages is already set here if destroyCopies has found a permanent loss.
	f.LossIsTemporary = !f.LosesMessages && after.LastLossEpoch > f.Before.LastLossEpoch && slices.ContainsFunc(after.Holders(), func(node string) bool {
		was, _ := f.Before.Member(node)
		return (was.Synchronised || f.Before.Vouches(node)) && !slices.Contains(destroyed, node)
	})
	f.LosesMessages = f.LosesMessages || after.LastLossEpoch > f.Before.LastLossEpoch
	if len(nodesAfter) < len(nodesBefore) {
		f.TooFewNodes = CanNeverConfirm(after, nodesAfter) && !CanNeverConfirm(f.Before, nodesBefore)
	}
}

// CanNeverConfirm says whether a queue's policy gives it fewer copies on these nodes than its ha-min-in-sync demands.
func CanNeverConfirm(q *state.Queue, nodes []*state.Node) bool {
	return !q.Type.ByMajority() && q.MinCopies() > 1 && q.CopiesWanted(nodes) < q.MinCopies()
}

func runs(q *state.Queue) bool { return q != nil && q.Status == state.QueueRunning }

// Deleted says whether the queue ceases to exist.
func (f QueueOutcome) Deleted() bool { return f.After == nil }

// GoesDown says whether the queue goes down.
func (f QueueOutcome) GoesDown() bool { return runs(f.Before) && f.After != nil && !runs(f.After) }

// ChangesMaster says whether the queue goes on with another master.
func (f QueueOutcome) ChangesMaster() bool {
	return runs(f.Before) && runs(f.After) && f.After.Master != f.Before.Master
}

// RefusesPublishes says whether the queue loses a synchronised copy, and runs on with too few to confirm a publish.
func (f QueueOutcome) RefusesPublishes() bool {
	return runs(f.After) && !f.After.HasMinCopies() && f.After.SynchronisedCopies() < f.Before.SynchronisedCopies()
}

// LosesLastMirror says whether the queue runs on, but loses its last synchronised mirror.
func (f QueueOutcome) LosesLastMirror() bool {
	return LacksSynchronisedMirror(f.After) && !LacksSynchronisedMirror(f.Before)
}

// LacksSynchronisedMirror says whether a queue runs without a synchronised mirror.
func LacksSynchronisedMirror(q *state.Queue) bool { return runs(q) && q.SynchronisedCopies() < 2 }

// WithoutQuorum says whether a quorum queue or stream has no majority of synchronised members afterwards.
func (f QueueOutcome) WithoutQuorum() bool {
	switch q := f.After; {
	case !f.Before.DeclaredType().ByMajority():
		return false
	case !runs(q):
		return true
	case q.Type != q.DeclaredType(): // a quorum queue that runs as a mirrored one until the feature flag FeatureQueueTypes is enabled
		return q.SynchronisedCopies() <= len(f.Before.Members)/2
	default:
		return !q.HasMinCopies()
	}
}

// IsHarmed reports whether a replicated queue loses messages, is deleted, goes down or cannot confirm, which its copies are meant to prevent.
func (f QueueOutcome) IsHarmed() bool {
	return f.Replicated && (f.LosesMessages || f.Deleted() || f.GoesDown() || f.RefusesPublishes())
}

// FailsOver reports whether the queue was down because its master's node had failed, and continues from another copy as its
// ha-promote-on-failure allows. The cluster would have done the same by itself if that copy had been up at the time of the failure.
func (f QueueOutcome) FailsOver() bool {
	return f.masterFailed && !runs(f.Before) && runs(f.After) && !f.Before.DeclaredType().ByMajority() &&
		f.Before.Effective.HA().PromoteOnFailure == "always" && !f.Before.LossNotAccepted()
}

// Where returns the outcomes of the queues for which holds is true.
func (o Outcome) Where(holds func(QueueOutcome) bool) []QueueOutcome {
	return slices.DeleteFunc(slices.Clone(o.Queues), func(f QueueOutcome) bool { return !holds(f) })
}

// Only returns the outcome with only those queues for which holds is true.
func (o Outcome) Only(holds func(QueueOutcome) bool) Outcome {
	o.Queues = o.Where(holds)
	return o
}
