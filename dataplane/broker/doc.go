// Package broker puts a node together, from both planes. It decides nothing that one of its parts could decide.
//
// A Node lives as long as its process. It owns the data directory, the inter-node listener (dataplane/link), the metadata
// (metadata/raftstore), the failure detector (metadata/detector), the store of messages and the host of the rings.
//
// An incarnation lasts from the time when the node joins its cluster until it stops, or learns that the cluster has declared it down. It
// owns the server of AMQP clients (clients), this node's copies of queues (queuehost), and the proxies of queues for its clients' channels
// (queueproxy). After an incarnation that was declared down, clients' connections are closed with 320, and the next one begins
// (metadata.md, failure detection).
//
//	node.go        Run, Stop; one incarnation after the other
//	settings.go    what the configuration means for the parts
//	open.go        Start, and the parts that last as long as the node; damage.go: metadata that the disk did not keep
//	network.go     what crosses the links
//	incarnation.go following the metadata; ending.go: how an incarnation ends
//	hosting.go     what the parts of an incarnation need of it
//	jobs.go        the shovels and the links of federation that this node runs
//	present.go     the present incarnation, as the parts see it that live longer
//	info.go        what operators ask
//
// Parts that are packages of their own:
//
//	clients        listeners, logins, limits on connections, lists of clients
//	accounts       who may log in; tokens verifies OAuth 2 tokens
//	gate           where clients are served during `warren adopt`
//	session        what an AMQP connection and its channels do with queues and exchanges
//	declare        what declarations, arguments and policies mean
//	routing        exchanges and bindings, kept for routing
//	queueproxy     how this node's channels use queues, wherever their masters are
//	relay          messages between proxies and masters on different nodes, and replies
//	queuehost      this node's copies of queues: leases, views, moves, synchronisations
//	mastership     what a queue's master may and must do, decided without I/O
//	throttle       how much synchronisations may send
//	replacement    new mirrors for those whose nodes stay down
//	deadletter     how dead letters get to their targets
//	bridge         connections to other brokers, and messages moved between brokers; transfer decides which
//	shovel         the shovels of the runtime parameters
//	federation     federated queues and exchanges
//	salvage        what copies had to set aside, published again
//	masters        what operators do with the masters of queues, wherever they are
//	maintenance    nodes that operators take out of service, for a while or for good
//	offline        what operators do with a node that takes no part in its cluster: leave, join, reset, recover
//	proposer       changes of the metadata that are visible everywhere when they return
//	membership     where the other nodes are, who stops, and whether the cluster wants this node
//	liveness       the failure detector's messages to the other nodes
//	datadir        who a node is and whom it knew, in its data directory
//	storage        the message store, over failures of its disk
//	alarms         which nodes are short of memory or disk space
//	events         what happens, for operators who watch, and in the log
//	tasks          goroutines with an owner, and a timer for many
//	machine        files, connections, clock and memory, which tests replace
//	config, clienttls
package broker
