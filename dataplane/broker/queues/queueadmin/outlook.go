package queueadmin

import (
	"slices"
	"time"

	"warren/metadata/forecast"
	"warren/metadata/state"
)

// This file answers whether a node can stop, or a copy can be removed, without harm to the queues. An outlook is the state of the cluster
// from which package forecast simulates that loss.

// Peers is what this node knows about the other nodes, apart from the metadata; see broker.Node.
type Peers interface {
	Voters() []string                         // the nodes that vote in the Raft group
	SilentNodes() []string                    // the nodes that count as up, but do not answer
	StoppingNodes() []string                  // the nodes that have announced their stop
	Timeout(work time.Duration) time.Duration // work plus a few of the longest round trips
	Uptime() time.Duration
}

// ForecastInput returns the current state of the cluster with all its queues. It is the input for a forecast, which predicts what the loss of a
// node or a copy would cost.
func (m *Masters) ForecastInput() forecast.Cluster { return m.outlook((*state.State).Queues) }

// ForecastInputFor is ForecastInput with only the given queues, or with none for a forecast about the nodes alone.
func (m *Masters) ForecastInputFor(queues ...*state.Queue) forecast.Cluster {
	return m.outlook(func(*state.State) []*state.Queue { return queues })
}

func (m *Masters) outlook(queues func(*state.State) []*state.Queue) forecast.Cluster {
	c := forecast.Cluster{Voters: m.peers.Voters(), Silent: m.peers.SilentNodes(), Stopping: m.peers.StoppingNodes()}
	m.metadata.View(func(s *state.State) { c.Nodes, c.Features, c.Queues = s.Nodes(), s.Features(), queues(s) })
	return c
}

// StopRisks lists the reasons against stopping this node.
type StopRisks struct {
	// SingleNode says that the cluster has no other node for queues, so the check does not apply.
	SingleNode bool
	// Outcome has the queues that forbid the stop. Any costs that it lists for the whole cluster forbid the stop too.
	forecast.Outcome
	// Unmirrored has the queues that are meant to have one copy only. They forbid nothing, since waiting cannot help them.
	Unmirrored forecast.Outcome
}

// StopRisks returns what a stop of this node would cost the cluster and its mirrored queues.
func (m *Masters) StopRisks(outlook forecast.Cluster) StopRisks {
	return m.danger(outlook, func(f forecast.QueueOutcome) bool {
		// A quorum queue or stream that only loses the copies for its confirms is left to QuorumStopRisks.
		return f.IsHarmed() && !(f.Before.Type.ByMajority() && f.RefusesPublishes())
	})
}

// QuorumStopRisks returns what a stop of this node would cost the cluster, and the quorum queues and streams that need this node for their
// majority. It also lists those that have no majority even with this node as a member.
func (m *Masters) QuorumStopRisks(outlook forecast.Cluster) StopRisks {
	danger := m.danger(outlook, forecast.QueueOutcome.WithoutQuorum)
	danger.Unmirrored = forecast.Outcome{} // StopRisks checks the classic queues
	return danger
}

// danger forecasts a stop of this node. forbids chooses the queues whose fate forbids the stop.
func (m *Masters) danger(outlook forecast.Cluster, forbids func(forecast.QueueOutcome) bool) StopRisks {
	if !slices.ContainsFunc(outlook.Nodes, func(n *state.Node) bool { return n.Name != m.self && !n.Witness }) {
		return StopRisks{SingleNode: true}
	}
	outcome := forecast.Simulate(outlook, forecast.Stop(m.self))
	unmirrored := outcome.Where(func(f forecast.QueueOutcome) bool { return !f.Replicated && !forbids(f) })
	return StopRisks{Outcome: outcome.Only(forbids), Unmirrored: forecast.Outcome{Queues: unmirrored}}
}

// canSpare says whether a queue keeps a synchronised mirror, and goes on confirming, without its copy on a node.
func (m *Masters) canSpare(q *state.Queue, node string) bool {
	outcome := forecast.Simulate(m.ForecastInputFor(q), forecast.Fail(node))
	return !slices.ContainsFunc(outcome.Queues, func(f forecast.QueueOutcome) bool {
		return f.IsHarmed() || forecast.LacksSynchronisedMirror(f.After)
	})
}

// unavailableNodes returns the nodes that count as up but are silent or stopping, and so must not be given masters or copies.
func (m *Masters) unavailableNodes() []string {
	return slices.Concat(m.peers.SilentNodes(), m.peers.StoppingNodes())
}
