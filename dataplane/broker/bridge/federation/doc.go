// Package federation brings messages from other brokers to the queues and exchanges here whose policies name upstreams.
//
// A federated queue takes messages from its upstreams while it is empty and a consumer waits. A federated exchange gets what is
// published to its upstreams, as far as anything is bound to it here, through a queue at each upstream: its buffer.
package federation
