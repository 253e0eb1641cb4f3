package backup

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/mirror/snapshot"
)

// smallestBatch is small enough to cross a connection of a few kilobytes a second within callTimeout.
const smallestBatch = 16 << 10

// batchSize adapts the size of the requests that carry messages to the speed of the network, because a slow connection cannot carry a whole
// block within callTimeout. The zero value asks for whole blocks.
type batchSize struct {
	mu    sync.Mutex
	bytes uint64 // the limit for a request; 0 means whole blocks
}

func timedOut(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || admin.CodeOf(err) == admin.CodeTimeout
}

// first returns the leading positions that fit into one request, if each message has size bytes.
func (s *batchSize) first(positions snapshot.Set, size uint64) snapshot.Set {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bytes == 0 {
		return positions
	}
	return positions.Split(s.bytes/size + 1)[0]
}

// adapt learns from a request's duration and size. A timeout drops the limit to smallestBatch, a slow answer lowers it in
// proportion, and a fast one doubles it.
func (s *batchSize) adapt(took time.Duration, bytes int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case timedOut(err):
		s.bytes = smallestBatch
	case err == nil && took > callTimeout/3 && bytes > smallestBatch:
		// What would take about an eighth of callTimeout.
		s.bytes = min(max(uint64(bytes)/uint64(took/(callTimeout/8)), smallestBatch), snapshot.BlockBytes)
	case err == nil && took < callTimeout/8 && uint64(bytes) >= s.bytes/2: // a small answer says nothing about the speed
		s.bytes *= 2
		if s.bytes >= snapshot.BlockBytes {
			s.bytes = 0
		}
	}
}

// limit is how many bytes the next request may read.
func (s *batchSize) limit() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.bytes, snapshot.BlockBytes)
}

// piece returns how many bytes of a block one request carries, from an offset on. The positions for a request are chosen so that their
// messages just exceed the limit (first). So a piece is an eighth larger and usually holds the whole batch. Later pieces are large only if
// the first has shown that the network is fast.
func (s *batchSize) piece(offset int) int {
	limit := int(s.limit())
	if offset > 0 && limit == snapshot.BlockBytes {
		return snapshot.PieceBytes / 2
	}
	return limit + limit/8
}
