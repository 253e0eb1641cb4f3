// Package queueproxy lets the channels of a node publish to queues and consume from them, wherever their masters are.
//
// A [Table] holds the node's proxies during one incarnation of the node. A [Proxy] is the node's half of one queue. It talks to the queue
// process on the master's node, keeps unconfirmed publishes and other state that must survive a failover, and repeats them to the new
// master. All of that is decided by its core, origin.Attachment; the Proxy serialises the calls and carries the core's outputs out in
// order.
//
// A [Channel] is one client channel's use of any number of queues. It publishes a message to all the queues to which it is routed, and
// confirms it when every one of them has it.
//
//	channel ── Publish, Consume, … ──> Channel ──> Proxy (queue 1) ──> Node.Send ──> queue process on the master's node
//	                                          └──> Proxy (queue 2) ──> …
//
// Each publish that wants a confirm has a sequence number (seq) on its channel, and gets exactly one answer. A confirmTally gathers
// the answers of its queues. A publish is held while a proxy has no room for it. A proxy is corked while it gathers a channel's publishes
// and settlements into batches, until the channel flushes. For the other terms, see [warren/dataplane/queue.Letter] and
// [warren/dataplane/origin] (to settle).
//
// The lock order is Table.mu, Proxy.mu, Channel.mu. A Proxy holds its lock while it calls its Channel, the Channel's Receiver and the Node,
// so these must not wait, and must not call the Proxy back.
package queueproxy
