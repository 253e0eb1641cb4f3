package traffic

import (
	"sync/atomic"

	"warren/dataplane/base/info"
)

// Sockets counts the traffic of one client's connection, or of all connections that a node has ever had. Its methods may be called from any
// goroutine.
type Sockets struct{ received, reads, sent, writes atomic.Uint64 }

// CountRead counts a read that has returned so many bytes.
func (s *Sockets) CountRead(bytes uint64) {
	s.received.Add(bytes)
	s.reads.Add(1)
}

// CountWrite counts a write of so many bytes.
func (s *Sockets) CountWrite(bytes uint64) {
	s.sent.Add(bytes)
	s.writes.Add(1)
}

// Counts returns what has been counted so far.
func (s *Sockets) Counts() info.SocketCounts {
	return info.SocketCounts{Received: s.received.Load(), Reads: s.reads.Load(), Sent: s.sent.Load(), Writes: s.writes.Load()}
}
