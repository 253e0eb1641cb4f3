// Package adopt takes virtual hosts over from another cluster, and gives them back (docs/design/adoption.md). It runs on the nodes; the
// state of a move is in the metadata.
//
//	start.go      the first look, and the import with which Warren stands beside the old cluster
//	withdraw.go   what is deleted in Warren because it was deleted in the old cluster
//	risks.go      what a move does not carry over as it is, and what of that the operator has to accept
//	service.go    what operators ask for afterwards: status, move, finish
//	job.go        the phases of a move
//	round.go      passes over all queues
//	ledger.go     the account of each queue, and when one is given up
//	carry.go      messages from a queue of one cluster to that of the other; address.go says how each is published
//	shards.go     the queues behind consistent-hash exchanges
//	links.go      shovels and federation upstreams, which follow the home
//	side.go       what both clusters have in common; old.go, clients.go and here.go are the two
//	topology.go   exchanges, queues and bindings, and how two clusters differ in them
package adopt
