package server

import (
	"context"
	"fmt"
	"time"

	"warren/ctl/admin"
	"warren/ctl/server/internal/probe"
	"warren/dataplane/base/info"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// clusterStatus describes the cluster from this node's own view, so it also works without a leader.
func (a clusterAdmin) clusterStatus(context.Context, admin.None) (admin.Cluster, error) {
	members, err := a.n.Members()
	if err != nil {
		return admin.Cluster{}, fmt.Errorf("read the members of the metadata group: %w", err)
	}
	// knowledge says which nodes this node cannot reach. A leader among those nodes is not reported as the leader.
	leader, knowledge := a.n.Leader(), a.prober.Visibility()
	if knowledge.IsUnreachable(leader) {
		leader = ""
	}
	s := admin.Cluster{
		FeatureFlags: a.featureFlags(), Node: a.cfg.Node, HasLeader: leader != "", Paused: a.n.PauseReason(),
		Waiting: a.n.WaitReason(), Listeners: a.prober.Listeners(),
	}
	s.Knowledge = knowledge
	a.n.View(func(st *state.State) {
		s.ClusterName = st.ClusterName()
		if seal := st.Seal(); seal.IsSet() {
			s.Sealed = seal.Reason()
		}
		for _, m := range members {
			n, ok := st.Node(m.Name)
			if !ok {
				n = &state.Node{Name: m.Name, Addresses: state.Addresses{Internode: m.Addr}, Status: state.NodeDown}
			}
			about := nodeInfo(n, m, leader)
			about.Status = a.statusOf(n, knowledge)
			if !ok && (m.Name == a.cfg.Node || a.n.IsResponsive(m.Name)) { // it runs, but has no record yet
				about.Status = "starting"
			}
			s.Nodes = append(s.Nodes, about)
			if about.Running() && m.Name != a.cfg.Node {
				s.Listeners = append(s.Listeners, probe.RecordedListeners(n)...)
			}
		}
	})
	for _, alarm := range a.n.Alarms.List() {
		s.Alarms = append(s.Alarms, probe.DescribeAlarm(alarm))
	}
	for _, silence := range knowledge.Unreachable {
		s.Unreachable = append(s.Unreachable, info.NodeText{
			Node: silence.Node, Text: "no answer for " + admin.FormatDuration(silence.For),
		})
	}
	return s, nil
}

func nodeInfo(n *state.Node, m raftstore.Member, leader string) info.Node {
	return info.Node{
		Name: n.Name, Address: n.Addresses.Internode, Version: n.Versions.Software, Status: n.Status.String(),
		Incarnation: n.Incarnation, Voter: m.Voter, Witness: n.Witness, Leader: n.Name == leader, Zone: n.Zone,
	}
}

// listenersLimit is the timeout for the other nodes' reports on their listeners.
const listenersLimit = time.Second

// listListeners lists the listeners of all running nodes. It asks each node, because the metadata record neither the HTTP listeners nor
// which listeners are closed. The metadata are used only for a node that does not answer.
func (a clusterAdmin) listListeners(ctx context.Context, _ admin.None) (out []info.Listener, _ error) {
	cluster, err := a.clusterStatus(ctx, admin.None{})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, listenersLimit)
	defer cancel()
	reports := a.prober.Gather(ctx, a.prober.Members(), admin.ReportListeners)
	for _, n := range cluster.Nodes {
		listeners := cluster.Listeners
		if r := reports[n.Name]; r.HasResult(admin.ReportListeners) && n.Running() { // the node has answered, and runs
			listeners = r.Listeners
		}
		for _, l := range listeners {
			if l.Node == n.Name {
				out = append(out, l)
			}
		}
	}
	return out, nil
}
