// Package server runs a broker.Node as "warren server" and answers operators' tools for it: it translates between what the
// admin protocol asks (ctl/admin) and what a node knows (dataplane/broker).
//
// Start with Run. newApplication assembles the groups of handlers, one type for each concept, with the node's probes
// (ctl/server/internal/probe), its history (ctl/server/internal/recorder) and its HTTP listeners (ctl/server/internal/httplisten).
package server
