// Package stream reads a stream: a queue whose consumers remove nothing (docs/design/streams.md).
//
// A message's offset is its position in the queue less one, and Message.Expiry holds the time at which the master took it. The package is
// a pure core: it finds where a consumer starts, and collects the next batch from a copy.
package stream
