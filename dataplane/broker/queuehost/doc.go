// Package queuehost runs a node's copies of queues: it opens and closes them as the metadata say, brings them into their views, lets
// masters act only while they may, moves them, synchronises mirrors, and has members dropped that hold up a ring.
//
// A [Host] lives as long as one incarnation of the node. Each copy is an actor (gm/driver) that holds a mirror.Replica and, while it is
// master, a queue.Process. Decisions are made by packages without I/O: mirror and queue, mastership, deadletter. What a host needs of its
// node is in the interfaces of [Config]; the node hands it the changes of the metadata and of the links, and the messages of the clients'
// side.
//
// Copies on different nodes ask each other questions beside the ring: [Remote] asks, [Server] answers.
//
//	config.go     what a host needs of its node
//	host.go       the copies of a node, and what they are told
//	copy.go       one copy: events, and the end of a batch
//	record.go     what a change of the queue's record means for the copy
//	env.go        what a replica asks of its node
//	leases.go     may this copy act as master now; grants.go: may it begin to
//	entry.go      how a copy enters the view
//	offers.go     the offers of all copies that wait for that
//	proposals.go  the copies' commands to the metadata, in batches
//	clearance.go  the questions that new masters share
//	watch.go      which rings wait; probes.go: silent and slow mirrors
//	moves.go      planned moves of masters
//	stall.go      rings that make no progress
//	syncing.go    synchronisations
//	letters.go    dead letters
//	failure.go    copies that fail, and their repair
//	hearing.go    whether the mirrors received all that a dead master sent
//	calls.go      questions between nodes; serve.go: the answers; figures.go: what operators ask
package queuehost
