// Package node runs a broker.Node as "warren server" and answers operators' tools for it: it translates between what the
// admin protocol asks (ctl/admin) and what a node knows (dataplane/broker).
//
// Start with Run. newApplication assembles the groups of handlers, one type for each concept, with the node's probes
// (ctl/node/internal/probe), its history (ctl/node/internal/recorder) and its HTTP listeners (ctl/node/internal/httplisten).
package node
