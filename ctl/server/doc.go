// Package server runs a broker.Node as "warren server" and answers operators' tools for it: it translates between what the admin protocol
// asks (ctl/admin) and what a node knows (dataplane/broker).
//
// Start with Run. newApplication assembles the groups of handlers, one type for each concept, with the node's probes
// (ctl/server/internal/probe), its history (ctl/server/internal/recorder) and its HTTP listeners (ctl/server/internal/httplisten).
//
// Terms: the "application" is the broker within the process, which stop_app and start_app stop and start. An "outlook" is the snapshot of
// nodes and queues from which a "forecast" predicts the effect of stopping nodes. "Visibility" (admin.ClusterVisibility, also in fields
// named Knowledge) says whether this node's metadata may be stale, and which peers it cannot reach. A node without a majority is "paused".
// An "adoption" moves a virtual host here from an old cluster. The "doctor" is the diagnosis of "warren doctor", and a "finding" is one
// problem in that diagnosis.
//
// For the other terms, see [state.NodeIncarnation], [state.Member] (copy, stand-in, holder), [state.Queue.View] (ring), [state.Seal],
// [info.Figures] and [warren/dataplane/mirror.Quarantine].
//
// Handlers reach the broker through adapter.n. Its View reads this node's copy of the metadata, which may lag; CatchUp waits until that
// copy has every change confirmed so far; Propose commits a change through Raft; and Masters sends requests to the queues' masters, on any
// node.
package server
