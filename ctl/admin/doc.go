// Package admin is the protocol by which operators' tools talk to a node: both ends of it, and the requests.
//
// Each request is a constant that names its arguments and its answer:
//
//	PurgeQueue Query[ObjectName, uint64] = "purge_queue"
//
// A node answers it with a handler, and whoever has a Node asks:
//
//	node := admin.NewHandlers(nil, []admin.Handler{admin.HandleQuery(admin.PurgeQueue, purge)})
//	n, err := admin.PurgeQueue.Ask(ctx, node, admin.ObjectName{VHost: "/", Name: "orders"})
//
// Over a network, Serve answers for a node on a connection that the inter-node listener has authenticated (link.ProtoAdmin, with the
// cookie handshake of dataplane/link), and NewClient makes a Node of the other end.
//
// # On the wire
//
// Each frame is a length (four bytes, big endian, of what follows) and one msgpack map. A client sends one request, and
// reads frames of rows until one that ends the answer, well or with an error; then it may send the next.
//
//	request  {"v": 1, "cmd": "list_queues", "timeout": ms, "args": {…}}
//	answer   {"k": "row", "row": {…}} … {"k": "end"} or {"k": "error", "code": "not_found", "text": "…"}
//
// A frame with "attached": N is followed by N bytes of messages (attachment.go).
//
// Maps are keyed by name and unknown keys are skipped, so a tool and a node of different versions understand each other;
// a command that the node does not know is answered with CodeUnsupported. The size of a frame is checked before anything is
// allocated for it (MaxRequest, MaxAnswer), and its contents are decoded by link.Unmarshal, which never trusts a length prefix.
// Each request carries a time limit of at most MaxTimeout. Closing the connection cancels the request that is running.
//
// # Terms
//
// A node without a majority is "paused". The "application" is the broker within a node's process, which stop_app stops.
//
// An "adoption" moves a virtual host here from an old cluster. A "standby" is a continuous backup at a second site. A "clause" is a text
// for the operator that a tool puts into a sentence of its own.
//
// For the other terms, see [state.NodeIncarnation], [state.Member] (copy, master, mirror), [state.Seal], [info.Figures] and
// [warren/dataplane/mirror.Quarantine].
package admin
