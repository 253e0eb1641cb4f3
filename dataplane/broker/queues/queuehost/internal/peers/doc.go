// Package peers measures the other nodes on behalf of this node's masters. [Probes] finds mirrors that are silent or slow, and [Suspects]
// keeps such mirrors out until their links carry the load (docs/design/network.md). Both judge nodes and know no copy of a queue.
package peers
