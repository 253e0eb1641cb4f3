// Package federation brings messages from other brokers to the local queues and exchanges whose policies name upstreams.
//
// A federated queue takes messages from its upstreams while it is empty and a consumer waits. A federated exchange receives the messages
// that are published to its upstreams and match its local bindings. They come through a queue at each upstream, called the buffer.
//
// Terms:
//   - An upstream is another broker, as a runtime parameter defines it. A link connects one local queue or exchange to one upstream, and
//     runs as a bridge.Job on one node.
//   - A buffer's name includes the site ([bridge.Site]).
//   - To retire a buffer is to move its remaining messages and delete it.
//   - An interim queue stands in for a buffer whose arguments have changed, until the old queue with the buffer's proper name is retired.
package federation
