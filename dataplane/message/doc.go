// Package message defines the message that travels through a queue, as every node of the cluster holds it, and its compact, versioned
// encoding between nodes (Append, Decode). The encoding is written by hand with package fastmsgpack, and decoding copies nothing. The disk
// has its own format (storage/record); docs/decisions/0004-formats-and-numbers.md says why.
package message
