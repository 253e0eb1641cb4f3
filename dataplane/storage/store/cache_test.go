package store

import (
	"testing"
	"time"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
)

func TestCacheEvictsQueuesThatNobodyReadsFirst(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.remove(r.q, 1, 1)
		mirror, each := r.fillQueue(2, backingqueue.Options{Durable: true}, 10)
		master, _ := r.fillQueue(3, backingqueue.Options{Durable: true}, 20)
		r.s.ageCache(time.Unix(0, 0))
		r.check(master.h, 1, 20)
		r.s.ageCache(time.Unix(1, 0))
		r.s.o.Cache = 24 * each
		r.s.shrinkCache()
		wantEqual(r, "messages in memory of the mirror and the master", [2]int{mirror.inRAM, master.inRAM}, [2]int{1, 20})
		r.s.ageCache(time.Unix(2, 0))
		r.s.o.Cache = 16 * each
		r.s.shrinkCache()
		wantEqual(r, "the same once the master is idle", [2]int{mirror.inRAM, master.inRAM}, [2]int{1, 13})
	})
}

func TestCacheGrowsOnlyWhileItCouldHoldWhatIsRead(t *testing.T) {
	const cache = 4000
	for name, c := range map[string]struct {
		messages     uint64
		budget, want int64
	}{
		"messages under way":     {50, 1 << 30, maxCacheGrowth * cache},
		"a node with less room":  {30, 40 * cache, 10 * cache},
		"a long backlog":         {100, 1 << 30, cache},
		"a backlog for the node": {50, 40 * cache, cache},
	} {
		withIdleStore(t, smallTotal, func(r *idleStore) {
			r.remove(r.q, 1, 1)
			q, _ := r.fillQueue(2, backingqueue.Options{Durable: true}, c.messages)
			r.s.o.Cache = cache
			r.s.SetBudget(c.budget)
			r.s.shrinkCache()
			r.check(q.h, 1, c.messages)
			wantEqual(r, name+": the cache after the reads", r.s.cacheLimit(), c.want)
			_, err := r.s.Usage()
			must.Succeed(r.t, err)
			aged := r.s.cacheLimit()
			wantEqual(r, name+": Usage takes growth back", aged < c.want, c.want > cache)
			r.s.ageCache(time.Unix(r.s.sizer.period.Load(), 0))
			wantEqual(r, name+": the cache within the same second", r.s.cacheLimit(), aged)
			for second := range int64(100) {
				r.s.ageCache(time.Unix(second, 0))
			}
			wantEqual(r, name+": the cache of the idle store", r.s.cacheLimit(), cache)
		})
	}
}
