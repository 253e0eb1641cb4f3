package queueadmin

import (
	"slices"
	"time"

	"warren/metadata/forecast"
	"warren/metadata/state"
)

// Peers is what this node knows of the others beside the metadata; see broker.Node.
type Peers interface {
	Voters() []string
	Silent() []string
	Stopping() []string
	Timeout(work time.Duration) time.Duration
	Uptime() time.Duration
}

// Outlook returns the state of the cluster from which forecasts about all queues start.
func (m *Masters) Outlook() forecast.Cluster { return m.outlook((*state.State).Queues) }

// OutlookOf is Outlook with only the given queues, or with none for a forecast about the nodes alone.
func (m *Masters) OutlookOf(queues ...*state.Queue) forecast.Cluster {
	return m.outlook(func(*state.State) []*state.Queue { return queues })
}

func (m *Masters) outlook(queues func(*state.State) []*state.Queue) forecast.Cluster {
	c := forecast.Cluster{Voters: m.peers.Voters(), Silent: m.peers.Silent(), Stopping: m.peers.Stopping()}
	m.metadata.View(func(s *state.State) { c.Nodes, c.Features, c.Queues = s.Nodes(), s.Features(), queues(s) })
	return c
}

// Danger is what forbids stopping this node.
type Danger struct {
	// Alone: the cluster has no other node for queues, so the question means nothing.
	Alone bool
	// Outcome has the queues that forbid the stop; its costs for the whole cluster forbid it, too.
	forecast.Outcome
	// Unmirrored has the queues that are meant to have one copy only. They forbid nothing, since waiting cannot help them.
	Unmirrored forecast.Outcome
}

// Critical returns what a stop of this node would cost the cluster and its mirrored queues.
func (m *Masters) Critical(outlook forecast.Cluster) Danger {
	return m.danger(outlook, func(f forecast.Fate) bool {
		// Whether quorum queues and streams keep their majority is the question of QuorumCritical.
		return f.Harmed() && !(f.Before.Type.ByMajority() && f.Refuses())
	})
}

// QuorumCritical is the danger of a stop for the cluster, and for the quorum queues and streams that need this node for
// their majority or have none although it is a member.
func (m *Masters) QuorumCritical(outlook forecast.Cluster) Danger {
	danger := m.danger(outlook, forecast.Fate.WithoutQuorum)
	danger.Unmirrored = forecast.Outcome{} // classic queues are the question of Critical
	return danger
}

// danger forecasts a stop of this node. forbids chooses the queues whose fate forbids the stop.
func (m *Masters) danger(outlook forecast.Cluster, forbids func(forecast.Fate) bool) Danger {
	if !slices.ContainsFunc(outlook.Nodes, func(n *state.Node) bool { return n.Name != m.self && !n.Witness }) {
		return Danger{Alone: true}
	}
	outcome := forecast.Of(outlook, forecast.Stop(m.self))
	unmirrored := outcome.Where(func(f forecast.Fate) bool { return !f.Replicated && !forbids(f) })
	return Danger{Outcome: outcome.Only(forbids), Unmirrored: forecast.Outcome{Queues: unmirrored}}
}

// canSpare says whether a queue keeps a synchronised mirror, and goes on confirming, without its copy on a node.
func (m *Masters) canSpare(q *state.Queue, node string) bool {
	outcome := forecast.Of(m.OutlookOf(q), forecast.Fail(node))
	return !slices.ContainsFunc(outcome.Queues, func(f forecast.Fate) bool {
		return f.Harmed() || forecast.WithoutSpare(f.After)
	})
}

// absent are the nodes that count as up but must not be given anything.
func (m *Masters) absent() []string { return slices.Concat(m.peers.Silent(), m.peers.Stopping()) }
