// Package server runs a broker.Node as "warren server" and answers operators' tools for it: it translates between what the admin protocol
// asks (ctl/admin) and what a node knows (dataplane/broker).
//
// Start with Run. newApplication assembles the groups of handlers, one type for each concept, with the node's probes
// (ctl/server/internal/probe), its history (ctl/server/internal/recorder) and its HTTP listeners (ctl/server/internal/httplisten).
//
// Terms: the "application" is the broker within the process, which stop_app and start_app stop and start. A queue's "figures" are the
// statistics that its master reports. An "outlook" is the snapshot of nodes and queues from which a "forecast" predicts the effect of
// stopping nodes. "Knowledge" (admin.ClusterVisibility) says whether this node's metadata may be stale, and which peers it cannot reach (Misses). A
// node without a majority is "paused". An "adoption" moves a virtual host here from an old cluster. A "sealed" cluster admits no clients,
// because its standby site takes over.
package server
