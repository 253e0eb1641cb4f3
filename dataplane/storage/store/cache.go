package store

import (
	"slices"
	"sync/atomic"
	"time"
)

// This file sizes the store's cache, which is the memory of the messages that are also on disk. It is not the kernel's page cache. The
// cache gains most when it holds all messages that are under way from publishers to consumers, and gains nothing from a part of a long
// backlog. So the cache starts at Options.Cache, grows while queues read messages from disk that a larger cache would have held, and
// shrinks again when that ends.

const (
	// DefaultCache is the default size of the cache before it grows, in bytes.
	DefaultCache = 16 << 20
	// maxCacheGrowth is the largest multiple of Options.Cache to which the cache grows.
	maxCacheGrowth = 16
	// cacheDecay is the inverse of the part of its growth that the cache gives up each second.
	cacheDecay = 8
)

// cacheSizer is the state from which the size of the cache and the order of eviction follow.
type cacheSizer struct {
	growth atomic.Int64 // bytes beyond Options.Cache
	// period is the second in which Usage was last called. A queue is being read if it was read in this period or the one before.
	period atomic.Int64
}

// cacheLimit is the present size of the cache, in bytes.
func (s *Store) cacheLimit() int64 { return s.o.Cache + s.sizer.growth.Load() }

// largestCache is the size to which the cache may grow on this node: at most a quarter of the budget.
func (s *Store) largestCache() int64 {
	return max(s.o.Cache, min(maxCacheGrowth*s.o.Cache, s.budget.Load()/4))
}

// noteCacheMiss is called when a queue of queueBytes has read a message of size bytes from the journal. The cache grows if it could hold
// that whole queue. It grows by twice the size, so that it ends up with room to spare.
func (s *Store) noteCacheMiss(size, queueBytes int64) {
	if largest := s.largestCache(); queueBytes <= largest {
		s.sizer.growth.Store(min(s.sizer.growth.Load()+2*size, largest-s.o.Cache)) // a concurrent update that is lost does no harm
	}
}

// ageCache takes a part of the cache's growth back if a new period has begun.
func (s *Store) ageCache(now time.Time) {
	if s.sizer.period.Swap(now.Unix()) == now.Unix() {
		return
	}
	s.sizer.growth.Store(min(s.sizer.growth.Load()*(cacheDecay-1)/cacheDecay, s.largestCache()-s.o.Cache))
}

// keepInPageCache reports whether the messages of the commit that begins should stay in the page cache. That is so if the store's own cache is
// full and a master has published since the last commit. Mirrors do not read their messages, so the page cache would only cost them a copy
// and new memory.
func (s *Store) keepInPageCache() bool {
	return s.published.Swap(false) && s.cached.Load() > s.cacheLimit()
}

// shrinkCache drops messages from memory that are also on disk, until they fit into the cache, so that a long backlog does not take the
// memory that other queues need.
func (s *Store) shrinkCache() {
	limit := s.cacheLimit()
	over := s.cached.Load() - limit
	if over <= 0 {
		return
	}
	over += limit / 8 // free extra, so that this is not repeated for every message
	for _, q := range s.inOrderOfEviction() {
		for over > 0 && !s.stopping.Load() {
			n, _ := q.pageOut(min(over, pageStep), true) // cannot fail, because it writes nothing
			if n == 0 {
				break
			}
			over -= n
		}
	}
}

// inOrderOfEviction is byMemory with the queues that nobody is reading, such as mirrors, before the others.
func (s *Store) inOrderOfEviction() []*queue {
	var unread, read []*queue
	for _, q := range s.byMemory() {
		if s.sizer.period.Load() < q.readUntil.Load() {
			read = append(read, q)
		} else {
			unread = append(unread, q)
		}
	}
	return slices.Concat(unread, read)
}

// noteRead makes the queue count as being read until the end of the next period.
func (q *queue) noteRead() { q.readUntil.Store(q.st.sizer.period.Load() + 2) }
