// Package simulation runs a whole cluster in one process: real nodes, from the AMQP connection to the journal, Raft included, over a
// simulated network and simulated disks, in virtual time (testing/synctest).
//
//	history.go   clients that publish and consume, and what they saw; check.go judges it
//	bridges.go   shovels and federation, with a far cluster; latecomer.go: history exchanges; imports.go: definitions
//	truth.go     whether forecasts come true, and nodes report what is broken
//	pace.go      when clients are busy
//	contend.go   operators who contend for policies, queues and members; changes.go: whether their changes have an order
//	limits.go    memory and disk space
//	faults.go    what breaks, and how it is mended; operators.go: drains, removals, moves, upgrades
//	play_test.go how a seed becomes a history
//	cluster.go   the nodes and their processes: start, stop, kill, power failure
//	network.go, conn.go   machines, paths between them, and TCP
//	machine.go   a computer and its processes
//	disk.go, metadata.go  a disk; the part of it that belongs to Raft
package simulation
