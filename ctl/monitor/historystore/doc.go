// Package historystore stores a node's copy of the samples for the console's charts (package series), and of the cluster's events (package history).
// docs/reference/rules/checks.md says how much is kept.
//
// An operator looks at charts and past events above all when a node has died, so these data must not live on one node only. They do not pass through
// Raft, because they are large, and losing them harms no message. Instead each node records what it measures itself, and fetches what the other nodes
// have recorded. A node never corrects a sample that it has written, so the others can copy it without any consensus. A node asks each peer for the
// samples of all nodes, and so also gets those of nodes that have died.
//
// # The files
//
// The file history/past in the data directory holds one byte with the format's version (1), then the events and samples in MessagePack, and then a
// CRC-32. A node rewrites the whole file each time, so it writes less often the more samples it has. It does not write a large file during its own
// disk alarm, because messages need the space that is left. If the file is damaged at a start, the node gets the history from its peers.
//
// The file history/losses has the same format, but holds only the events that report lost messages. A node rewrites this small file at once, because
// a node that has just lost messages often ends soon afterwards.
package historystore
