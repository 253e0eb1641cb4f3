// Package federation brings messages from other brokers to the queues and exchanges here whose policies name upstreams.
//
//	plan.go      which links there are, and which of them this node runs: a function of the metadata
//	link.go      what the links of queues and exchanges have in common
//	queue.go     a federated queue takes messages from its upstreams while it is empty and has consumers
//	exchange.go  a federated exchange gets what is published to its upstreams, as far as anything is bound to it here
//	buffer.go    the queue at the upstream of such an exchange: its name, its replacement and its removal
package federation
