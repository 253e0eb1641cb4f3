// Package adopt takes virtual hosts over from another cluster, and gives them back (docs/design/adoption.md). It runs on the nodes; the
// state of a move is in the metadata.
//
//	start.go      the first look, and the import with which Warren stands beside the old cluster
//	service.go    what operators ask for afterwards: status, move, finish
//	job.go        the phases of a move
//	round.go      passes over all queues, and what is held for those that refuse messages
//	carry.go      messages from the queues of one cluster to those of the other
//	side.go       what both clusters have in common; old.go and here.go are the two
//	topology.go   exchanges, queues and bindings, and how two clusters differ in them
package adopt
