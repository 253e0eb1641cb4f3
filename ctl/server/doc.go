// Package server runs a broker.Node as "warren server" and answers operators' tools for it: it translates between what the admin protocol
// asks (ctl/admin) and what a node knows (dataplane/broker).
//
// Start with Run. newApplication assembles the groups of handlers, one type for each concept, with the node's probes
// (ctl/server/internal/probe), its history (ctl/server/internal/recorder) and its HTTP listeners (ctl/server/internal/httplisten).
//
// Terms: the "application" is the broker within the process, which stop_app and start_app stop and start. A queue's "figures" are the
// statistics that its master reports. An "outlook" is the snapshot of nodes and queues from which a "forecast" predicts the effect of
// stopping nodes. "Visibility" (admin.ClusterVisibility, also in fields named Knowledge) says whether this node's metadata may be stale,
// and which peers it cannot reach. A node without a majority is "paused". An "adoption" moves a virtual host here from an old cluster. A
// "sealed" cluster admits no clients, because its standby site takes over. The "doctor" is the diagnosis of "warren doctor", and a
// "finding" is one problem in that diagnosis. An "incarnation" is one run of a node.
//
// A queue's "members" are its copies: one master and its mirrors, which replicate through a "ring". A mirror is "synchronised" if it has
// all of the queue's messages. A temporary "stand-in" replaces a missing mirror for new messages only. A "holder" is a copy that may have
// confirmed messages which its queue lacks. "Quarantined" messages are kept on a node's disk outside their queue.
//
// Handlers reach the broker through adapter.n. Its View reads this node's copy of the metadata, which may lag; CatchUp waits until that
// copy has every change confirmed so far; Propose commits a change through Raft; and Masters sends requests to the queues' masters, on any
// node.
package server
