// Package federation brings messages from other brokers to the local queues and exchanges whose policies name upstreams.
//
// A federated queue takes messages from its upstreams while it is empty and a consumer waits. A federated exchange receives the messages
// that are published to its upstreams and match its local bindings. They come through a queue at each upstream, called the buffer.
package federation
