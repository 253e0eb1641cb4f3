package forecast

import (
	"maps"
	"slices"

	"warren/metadata/state"
)

// Cluster is the input of a forecast: the state of the cluster as one node sees it at one moment.
type Cluster struct {
	Nodes    []*state.Node
	Features []string
	Queues   []*state.Queue // the queues that the forecast covers
	Voters   []string
	// VotersKnownTo maps each other node to the voters that it knows of. A change of the voters reaches the nodes at different times.
	VotersKnownTo map[string][]string
	// Serving lists the nodes that say that they serve clients. They are running, even if their records in Nodes do not show their start yet.
	Serving []string
	// Silent are the nodes that the metadata count as up, but that do not answer. They count as failed.
	Silent []string
	// Unwritable lists the nodes whose disks accept no writes. They count as failed, except in a forecast about those nodes themselves:
	// they still serve the messages that they have, so losing them has a cost.
	Unwritable []string
	// Stopping are the nodes that have announced their stop. They count as stopped.
	Stopping []string
	// Closed are the nodes that take no clients although the metadata would let them, as after suspend_listeners.
	Closed []string
	// Full are the nodes that serve the clients they have, and turn others away, as at connection_max.
	Full []string
	// NoLogins maps a node to the login services that it cannot use.
	NoLogins map[string][]string
	// Protocols maps a node to the protocols that it is configured for, and each protocol to whether a new client would be served.
	Protocols map[string]map[string]bool
	// ProtocolsUnknown are the nodes that could not say which protocols they are configured for. They may have any.
	ProtocolsUnknown []string
	// BrokenLinks are the broken links between nodes that run. Which of their ends count as Silent is the caller's choice.
	BrokenLinks []BrokenLink
}

// BrokenLink says that one node cannot reach another, although both run.
type BrokenLink struct {
	From, To string
	// OnlyNew means that the existing link still works, but no new connection can be made, as with different cookies.
	OnlyNew bool
}

// Zone names the nodes of a zone.
func (c Cluster) Zone(zone string) (nodes []string) {
	for _, n := range c.Nodes {
		if n.Zone == zone {
			nodes = append(nodes, n.Name)
		}
	}
	return nodes
}

// StoppedExcept reports whether all nodes except the given one have stopped cleanly, and none of them is back.
func (c Cluster) StoppedExcept(node string) bool {
	return !slices.ContainsFunc(c.Nodes, func(n *state.Node) bool {
		stopped := n.Status == state.NodeStopped && !slices.Contains(c.Serving, n.Name)
		return n.Name != node && !stopped
	})
}

// Step is one simulated event, such as the stop or failure of nodes.
type Step struct {
	nodes []string
	apply func(*simulation)
}

// Stop stops a node cleanly.
func Stop(node string) Step {
	return Step{[]string{node}, func(r *simulation) {
		r.noteAwaitedVotes(node)
		r.stop(node)
	}}
}

// Fail has nodes crash or fall silent together.
func Fail(nodes ...string) Step {
	return Step{nodes, func(r *simulation) { r.Close(state.ReasonFailure, nodes...) }}
}

// LoseDisks has nodes fail together, and lose all that they have stored.
func LoseDisks(nodes ...string) Step {
	return Step{nodes, func(r *simulation) {
		r.Close(state.ReasonFailure, nodes...)
		r.destroyCopies(nodes...)
	}}
}

// Remove takes a node out of the cluster for good, after a stop if it is up.
func Remove(node string) Step {
	return Step{[]string{node}, func(r *simulation) {
		r.stop(node)
		r.countVotes() // the remaining nodes need a majority to commit the removal
		r.destroyCopies(node)
		r.Forget(node)
		r.dropVotes(node)
	}}
}

// Drain puts a node into maintenance.
func Drain(node string) Step { return Step{[]string{node}, func(r *simulation) { r.Drain(node) }} }

// DeleteMember takes a node's copy of a quorum queue or stream away.
func DeleteMember(queue uint64, node string) Step {
	return Step{[]string{node}, func(r *simulation) { r.DeleteMember(queue, node) }}
}

// Outcome is the forecast result of a series of steps.
type Outcome struct {
	Votes Votes // afterwards; when the majority was lost, at that moment
	// NoMajority means that the remaining nodes pause, whatever Queues says. It is also set if the cluster had no majority before the
	// steps.
	NoMajority bool
	// AwaitedVotes lists the running nodes that have no vote yet. It is set only if the majority would survive the stop just because the
	// stopping node gives up its vote. A stop can end in a kill before the node has done so, and a moment's wait for the missing votes
	// removes that risk, so this counts as a cost.
	AwaitedVotes []string
	// NoService: a node that serves clients is gone afterwards, and no node that is left would take them.
	NoService bool
	// LostLogins names a login service if NoService is only because no node that is left can use it.
	LostLogins string
	// LostProtocol names a protocol if NoService is only because no node that is left serves its clients.
	LostProtocol string
	// Unwritable are the nodes that were counted as failed because of their disks.
	Unwritable []string
	// BrokenLinks lists the broken links that remain after the steps. Their effect depends on which node is elected, so each counts as a cost.
	BrokenLinks []BrokenLink
	// Queues holds the outcomes of the queues that have a copy on one of the steps' nodes.
	Queues []QueueOutcome
}

// Simulate simulates the steps in order, and returns their outcome.
func Simulate(c Cluster, steps ...Step) Outcome {
	var touched []string
	for _, step := range steps {
		touched = append(touched, step.nodes...)
	}
	queues := slices.DeleteFunc(slices.Clone(c.Queues), func(q *state.Queue) bool {
		return !slices.ContainsFunc(q.Members, func(m state.Member) bool { return slices.Contains(touched, m.Node) })
	})
	r := &simulation{Simulation: state.NewSimulation(c.Nodes, c.Features, queues), voters: slices.Clone(c.Voters), closed: c.Closed}
	r.upNodesDisputed = len(c.BrokenLinks) > 0
	r.voteless = c.voteless(touched) // running nodes that not every voter knows as voters
	// A broken link no longer counts if the steps affect one of its ends, unless only new connections fail.
	r.BrokenLinks = slices.DeleteFunc(slices.Clone(c.BrokenLinks), func(cut BrokenLink) bool {
		return !cut.OnlyNew && (slices.Contains(touched, cut.From) || slices.Contains(touched, cut.To))
	})
	// First apply what has happened already, so that the steps are not blamed for it. Close declares nodes down.
	r.Close(state.ReasonFailure, c.Silent...)
	r.Unwritable = slices.DeleteFunc(slices.Clone(c.Unwritable), func(node string) bool { return slices.Contains(touched, node) })
	r.Close(state.ReasonFailure, r.Unwritable...)
	for _, node := range c.Stopping {
		r.stop(node)
	}
	r.countVotes()
	served := r.serving()
	for _, q := range queues {
		if before := r.Queue(q.ID); before != nil {
			r.Queues = append(r.Queues, QueueOutcome{Before: before})
		}
	}
	for _, step := range steps {
		step.apply(r)
		r.countVotes()
	}
	left := r.serving()
	r.NoService, r.LostLogins = c.serviceLost(served, left)
	if !r.NoService {
		r.LostProtocol = c.protocolLost(served, left)
		r.NoService = r.LostProtocol != ""
	}
	nodes := r.Nodes()
	for i := range r.Queues {
		r.Queues[i].setOutcome(r.Queue(r.Queues[i].Before.ID), c.Nodes, nodes, r.destroyed)
	}
	return r.Outcome
}

// serviceLost reports whether the clients of the departed nodes find no other node. before and after list the serving nodes. A login
// service that the departed nodes could not use either does not count as lost, or its outage would forbid every stop.
func (c Cluster) serviceLost(before, after []string) (lost bool, logins string) {
	gone := slices.DeleteFunc(slices.Clone(before), func(node string) bool { return slices.Contains(after, node) })
	open := slices.DeleteFunc(slices.Clone(after), func(node string) bool { return slices.Contains(c.Full, node) })
	if len(gone) == 0 || len(open) == 0 {
		return len(gone) > 0, ""
	}
	for _, service := range c.NoLogins[open[0]] {
		uses := func(node string) bool { return !slices.Contains(c.NoLogins[node], service) }
		if slices.ContainsFunc(gone, uses) && !slices.ContainsFunc(open, uses) {
			return true, service
		}
	}
	return false, ""
}

// protocolLost returns a protocol that was served before the steps and is not afterwards, for whatever reason, or "". It ignores a protocol
// for which only one node is configured, since that was never meant to outlast the node.
func (c Cluster) protocolLost(before, after []string) string {
	for _, node := range before {
		for _, protocol := range slices.Sorted(maps.Keys(c.Protocols[node])) {
			serves := func(node string) bool { return c.Protocols[node][protocol] && !slices.Contains(c.Full, node) }
			shares := func(other *state.Node) bool {
				_, configured := c.Protocols[other.Name][protocol]
				return other.Name != node && !other.Witness && (configured || slices.Contains(c.ProtocolsUnknown, other.Name))
			}
			if serves(node) && !slices.ContainsFunc(after, serves) && slices.ContainsFunc(c.Nodes, shares) {
				return protocol
			}
		}
	}
	return ""
}

// simulation is the working state of one forecast. Its Simulation is a private copy of the metadata, which changes by the same code as the
// real ones.
type simulation struct {
	*state.Simulation
	Outcome
	voters    []string
	voteless  []string // see Cluster.voteless
	closed    []string
	destroyed []string // nodes whose copies are gone for good
	// upNodesDisputed means that the nodes disagree on who is up. A node that stops may then be paused, or see no need to give up its vote.
	upNodesDisputed bool
}

func (r *simulation) nodesThat(are func(*state.Node) bool) (names []string) {
	for _, n := range r.Nodes() {
		if are(n) {
			names = append(names, n.Name)
		}
	}
	return names
}

func (r *simulation) up() []string {
	return r.nodesThat(func(n *state.Node) bool { return n.Status.Up() })
}

func (r *simulation) serving() []string {
	return r.nodesThat(func(n *state.Node) bool {
		return n.Status == state.NodeRunning && !n.Witness && !slices.Contains(r.closed, n.Name)
	})
}

// stop simulates a clean stop of a node that is up. If the cluster can still decide, stopped nodes give up their votes as YieldingVoters says.
func (r *simulation) stop(node string) {
	if !slices.Contains(r.up(), node) {
		return
	}
	decides := countVotes(r.voters, r.up()).Majority()
	r.Close(state.ReasonShutdown, node)
	if decides && !r.upNodesDisputed {
		stopped := r.nodesThat(func(n *state.Node) bool { return n.Status == state.NodeStopped })
		r.dropVotes(YieldingVoters(r.voters, stopped, r.up(), node)...)
	}
}

func (r *simulation) dropVotes(nodes ...string) {
	r.voters = slices.DeleteFunc(r.voters, func(v string) bool { return slices.Contains(nodes, v) })
}

// countVotes notes a lost majority. No later step brings it back, since nothing is decided without it.
func (r *simulation) countVotes() {
	if r.NoMajority {
		return
	}
	up := r.up()
	r.Votes = countVotes(r.voters, up)
	r.NoMajority = len(up) > 0 && !r.Votes.Majority()
}

// destroyCopies records that the copies on these nodes, which are down, are gone for good. A queue loses messages if that destroys its last
// complete copy, or a holder.
func (r *simulation) destroyCopies(nodes ...string) {
	r.destroyed = append(r.destroyed, nodes...)
	survives := func(p state.NodeIncarnation) bool { return !slices.Contains(r.destroyed, p.Node) }
	for i, f := range r.Queues {
		q := r.Queue(f.Before.ID)
		if q == nil {
			continue
		}
		if slices.ContainsFunc(f.Before.Holders(), func(holder string) bool { return slices.Contains(nodes, holder) }) {
			r.Queues[i].LosesMessages, r.Queues[i].LosesHolder = true, true
		}
		if q.Status == state.QueueRunning {
			continue // a running master has all other messages, or its promotion has already counted the loss
		}
		complete := slices.DeleteFunc(slices.Clone(q.LastSynchronised), func(p state.NodeIncarnation) bool { return !q.Vouches(p.Node) })
		if len(complete) > 0 && !slices.ContainsFunc(complete, survives) {
			r.Queues[i].LosesMessages = true
		}
	}
}
