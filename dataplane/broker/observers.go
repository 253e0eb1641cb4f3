package broker

import (
	"context"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/clients/firehose"
	"warren/metadata/raftstore"
	"warren/metadata/state"
)

// This file connects the node with its observers, the stream of events and the firehose. It also has the methods with which the process
// keeps clients out until its start is complete (Config.HoldClients).

// Propose is like proposer.Proposer.Propose, but also publishes the events of a successful command. If ctx carries a user's rights, the
// command goes through proposeForUser, so that the leader refuses it if this node has been declared down.
func (n *Node) Propose(ctx context.Context, cmd state.Command) (state.Result, error) {
	if principal := rights.FromContext(ctx); principal != nil {
		return n.proposeForUser(raftstore.WithAuthor(ctx, principal.User().Name), cmd)
	}
	r, err := n.Proposer.Propose(ctx, cmd)
	if err == nil {
		n.Events.Executed(cmd, raftstore.Author(ctx))
	}
	return r, err
}

// firehoseConfig configures the firehose, which publishes traced messages and the node's events to exchanges.
func (inc *incarnation) firehoseConfig() firehose.Config {
	return firehose.Config{
		Node: inc.self.Name, Log: inc.log, Routes: inc.routes, Proxies: inc.proxies, IsLeader: inc.node.meta.IsLeader, Backpressure: sessionNode{inc}.Backpressure,
		Pool: inc.node.Alarms.Pools.Firehose,
	}
}

// runFirehose publishes traced messages and events until the incarnation ends.
func (inc *incarnation) runFirehose() {
	defer inc.node.Events.Connect(inc.firehosePublisher)() // connects now, and disconnects on return
	inc.firehosePublisher.Run(inc.ctx)
}

// AdmitClients opens the listeners for clients, which Config.HoldClients has kept closed.
func (n *Node) AdmitClients() {
	n.admitted.Store(true)
	currentInc{n}.updateClients()
}

// HoldsClients says whether the node waits for AdmitClients.
func (n *Node) HoldsClients() bool { return n.cfg.HoldClients && !n.admitted.Load() }

// Joined says whether the node is up in its cluster and reaches a majority, whether or not it serves clients.
func (n *Node) Joined() bool {
	inc := n.current.Load()
	return inc != nil && inc.clients.Started() && n.PauseReason() == ""
}
