// Package info describes what operators see: queues, connections, channels, consumers, exchanges, bindings, nodes, policies, virtual
// hosts and users. Each thing is described once. The node fills it in; other nodes, the tools and the HTTP API read it.
//
// A queue may have copies on several nodes. For the terms, see [warren/metadata/state.Member] (master, mirror),
// [warren/metadata/state.Queue] (ring, epoch), [warren/metadata/state.NodeIncarnation] and [clock.Even].
//
// The package imports only the lowest layer of Warren, so that every layer may use it.
//
// # Names
//
// The json tag of a field is its name for operators: in the HTTP API, and as a column of the tools where they have one. It is also its
// name on the wire (msgpack), unless a msgpack tag says otherwise: that is the name that an earlier version gave it. Names on the wire
// are never changed or reused. Readers skip names that they do not know, and leave fields zero that the other side does not send.
package info
