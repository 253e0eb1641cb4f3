// Package simulation runs a whole cluster in one process: real nodes, from the AMQP connection to the journal, Raft
// included, over a simulated network and simulated disks, in virtual time (testing/synctest).
//
// A seed becomes a Scenario, which names the clients and the faults. Playing it gives a History of what the clients
// saw, and the checks judge that; whatever they let pass stands in exceptions.go. Each history has a process of its
// own, which writes a trace (package trace). With the runtime of package overlay, the same scenario gives the same
// trace. docs/testing.md shows how a failure is played again and shrunk.
package simulation
