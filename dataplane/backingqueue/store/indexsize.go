package store

// queuesPerVisit is how many queues Usage visits for each call, on average.
const queuesPerVisit = 2000

// indexSize is the memory of all indexes, as it was last added up. Store.mu guards it.
type indexSize struct {
	bytes int64
	skip  int // calls until it is added up again
}

// indexBytes is the memory of the queues' indexes. It is only reported, so a store with many queues adds it up less often.
func (s *Store) indexBytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index.skip--
	if s.index.skip >= 0 {
		return s.index.bytes
	}
	s.index = indexSize{skip: len(s.queues) / queuesPerVisit}
	for _, q := range s.queues {
		q.mu.Lock()
		s.index.bytes += q.idx.bytes
		q.mu.Unlock()
	}
	return s.index.bytes
}
