// Package forecast answers one question for every tool: what happens if these nodes stop, fail, lose their disks or are removed? The package is pure.
// Start reading at [Simulate].
//
// The caller gives the events as a plan of steps. The real code of the state machine decides about each queue, on a private copy of the records
// (state.Simulation), so the answer is what the cluster would do. After each step, the forecast counts Raft's votes. A node that stops cleanly may
// give up its vote, but a stop can end in a kill. So the forecast objects to a stop if a kill would cost the majority while another node is still
// waiting to get its vote back.
//
// # Inputs
//
// The metadata alone are not enough, because nobody can declare a node down while there is no majority. So the caller first asks each node for a
// report, and the forecast treats these nodes as failed:
//
//   - A node that is silent, or that cannot say what it knows of the cluster.
//   - A node whose test write fails, since heartbeats say nothing about the disk. A node that the plan stops anyway is exempt.
//   - One of two nodes that cannot open a new connection to each other. An existing link proves too little, because it keeps working after the cookie
//     or the certificates have changed, whereas elections and restarts need new connections.
//
// A broken link is also an objection by itself, because what the cluster would do depends on which node is elected. A part of a report that a node's
// release does not have counts as no failure. Otherwise the checks could keep a rolling upgrade from getting past an older node.
//
// # Races
//
// A node can fail between the forecast and the command that relies on it. So state.DeleteMember names the view in which the deletion was found to be
// safe, and is refused in any other view. The removal of a node first puts state.MarkDeparting into the log, and its forecast treats the nodes with
// earlier marks as removed. Two removals at the same time therefore cannot each rely on a copy on the other's node.
//
// # Terms
//
//   - A synchronised copy is also called complete.
//   - A cost is a harm that the forecast predicts, and for which a tool objects to the plan.
//
// For the other terms, see [state.Member] (copy, holder), [state.Queue.View] and [state.Queue.Vouches].
package forecast
