// Package node runs a broker.Node as "warren server" and answers operators' tools for it: it translates between what the
// admin protocol asks (ctl/admin) and what a node knows (dataplane/broker).
//
// Start with Run. newApplication assembles the groups of handlers, one type for each concept, with the node's probes
// (ctl/health/probe), its history (ctl/past/recorder) and its HTTP listeners (ctl/node/web).
package node
