package state

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"strings"
	"sync/atomic"
)

// maxLeaf is how many entries a leaf of a largeTable holds at most.
const maxLeaf = 512

// largeTable is an ordered map for objects of which there may be a million: a change moves the entries of one leaf, not of the whole table.
type largeTable[K cmp.Ordered, V any] struct {
	leaves []leaf[K, V] // ascending; none is empty
	size   int
}

// leaf is a part of a largeTable. The clones of a state share a leaf until one of them changes it, so a clone costs little.
type leaf[K cmp.Ordered, V any] struct {
	table[K, V]
	// shared is set once a clone has the leaf too. Such a leaf never changes again. The flag is atomic, because the readers of a state may
	// clone it at the same time.
	shared *atomic.Bool
}

func newLeaf[K cmp.Ordered, V any](keys []K, vals []V) leaf[K, V] {
	return leaf[K, V]{table[K, V]{keys, vals}, new(atomic.Bool)}
}

// largeOwnLeaf returns a leaf's table for a change. It first replaces a shared leaf with a copy.
func largeOwnLeaf[K cmp.Ordered, V any](t *largeTable[K, V], i int) *table[K, V] {
	if l := t.leaves[i]; l.shared.Load() {
		t.leaves[i] = newLeaf(slices.Clone(l.keys), slices.Clone(l.vals))
	}
	return &t.leaves[i].table
}

// largeLeaf returns the index of the leaf that holds k, or would hold it. The table must not be empty.
func largeLeaf[K cmp.Ordered, V any](t *largeTable[K, V], k K) int {
	return max(sort.Search(len(t.leaves), func(i int) bool { return t.leaves[i].keys[0] > k })-1, 0)
}

// largeGet looks a key up.
func largeGet[K cmp.Ordered, V any](t *largeTable[K, V], k K) (v V, ok bool) {
	if t.size == 0 {
		return v, false
	}
	return tableGet(&t.leaves[largeLeaf(t, k)].table, k)
}

// largePut sets the value of a key, and splits a leaf that has grown beyond maxLeaf.
func largePut[K cmp.Ordered, V any](t *largeTable[K, V], k K, v V) {
	if t.size == 0 {
		t.leaves, t.size = []leaf[K, V]{newLeaf([]K{k}, []V{v})}, 1
		return
	}
	i := largeLeaf(t, k)
	l := largeOwnLeaf(t, i)
	before := len(l.keys)
	tablePut(l, k, v)
	t.size += len(l.keys) - before
	if len(l.keys) > maxLeaf {
		const half = maxLeaf / 2
		upper := newLeaf(slices.Clone(l.keys[half:]), slices.Clone(l.vals[half:]))
		l.keys, l.vals = slices.Clone(l.keys[:half]), slices.Clone(l.vals[:half])
		t.leaves = slices.Insert(t.leaves, i+1, upper)
	}
}

// largeDel removes a key, if it is there, and its leaf if that becomes empty.
func largeDel[K cmp.Ordered, V any](t *largeTable[K, V], k K) {
	if t.size == 0 {
		return
	}
	i := largeLeaf(t, k)
	l := largeOwnLeaf(t, i)
	before := len(l.keys)
	tableDel(l, k)
	t.size -= before - len(l.keys)
	if len(l.keys) == 0 {
		t.leaves = slices.Delete(t.leaves, i, i+1)
	}
}

// largeAll returns a copy of all values in the order of their keys, so that the caller may change the table while it walks.
func largeAll[K cmp.Ordered, V any](t *largeTable[K, V]) []V {
	if t.size == 0 {
		return nil
	}
	out := make([]V, 0, t.size)
	for i := range t.leaves {
		out = append(out, t.leaves[i].vals...)
	}
	return out
}

// largeRuns calls each with the values whose keys begin with prefix, a leaf at a time. K is string.
func largeRuns[K cmp.Ordered, V any](t *largeTable[K, V], prefix K, each func([]V)) {
	if t.size == 0 {
		return
	}
	first := largeLeaf(t, prefix)
	for i := first; i < len(t.leaves); i++ {
		run := tableRun(&t.leaves[i].table, prefix)
		if len(run) == 0 && i > first {
			return
		}
		each(run)
	}
}

// tableRun is the part of the values whose keys begin with prefix. K is string.
func tableRun[K cmp.Ordered, V any](t *table[K, V], prefix K) []V {
	keys, text := any(t.keys).([]string), any(prefix).(string)
	i, _ := slices.BinarySearch(keys, text)
	n := sort.Search(len(keys)-i, func(j int) bool { return !strings.HasPrefix(keys[i+j], text) })
	return t.vals[i : i+n]
}

// tableUnder is a copy of the values whose keys begin with prefix.
func tableUnder[V any](t *table[string, V], prefix string) []V {
	return append([]V(nil), tableRun(t, prefix)...)
}

// largeUnder returns a copy of the values whose keys begin with prefix.
func largeUnder[V any](t *largeTable[string, V], prefix string) (out []V) {
	largeRuns(t, prefix, func(run []V) { out = append(out, run...) })
	return out
}

// countUnder is len(largeUnder(t, prefix)) without the copy.
func countUnder[V any](t *largeTable[string, V], prefix string) (n int) {
	largeRuns(t, prefix, func(run []V) { n += len(run) })
	return n
}

// tableUnshare copies the table's slices, so that a change does not affect the table that t was copied from.
func tableUnshare[K cmp.Ordered, V any](t *table[K, V]) {
	t.keys, t.vals = slices.Clone(t.keys), slices.Clone(t.vals)
}

// largeUnshare gives the table a list of leaves of its own, and marks the leaves as shared, so that a change of this table or of the one that it
// was copied from does not reach the other.
func largeUnshare[K cmp.Ordered, V any](t *largeTable[K, V]) {
	t.leaves = slices.Clone(t.leaves)
	for _, l := range t.leaves {
		l.shared.Store(true)
	}
}

// Clone returns a state with the same content, to which commands may be applied while s is read, and the reverse. The records are shared.
func (s *State) Clone() *State {
	c := *s
	tableUnshare(&c.nodes)
	largeUnshare(&c.vhosts)
	largeUnshare(&c.ruleCaches)
	largeUnshare(&c.users)
	largeUnshare(&c.permissions)
	largeUnshare(&c.exchanges)
	largeUnshare(&c.bindings)
	tableUnshare(&c.policies)
	tableUnshare(&c.operatorPolicies)
	largeUnshare(&c.queues)
	tableUnshare(&c.sessions)
	tableUnshare(&c.topicPermissions)
	tableUnshare(&c.vhostLimits)
	tableUnshare(&c.userLimits)
	tableUnshare(&c.globals)
	tableUnshare(&c.parameters)
	largeUnshare(&c.bindingsTo)
	largeUnshare(&c.queueNames)
	tableUnshare(&c.replays)
	tableUnshare(&c.tombstones)
	largeUnshare(&c.tombstoneByQueue)
	// These lists are only appended to, so the two states may share their entries, but not their spare capacity.
	c.destroyed, c.erasures = slices.Clip(s.destroyed), slices.Clip(s.erasures)
	c.expired, c.finished, c.finalPurges = slices.Clip(s.expired), slices.Clip(s.finished), s.FinalPurges()
	for i, se := range c.sessions.vals {
		own := *se
		own.Done = slices.Clone(se.Done)
		c.sessions.vals[i] = &own
	}
	c.features, c.replicas, c.masters = slices.Clone(s.features), maps.Clone(s.replicas), maps.Clone(s.masters)
	c.changes, c.changeIndexByQueue = slices.Clone(s.changes), maps.Clone(s.changeIndexByQueue)
	return &c
}

// QueueCount is how many queues the cluster has.
func (s *State) QueueCount() int { return s.queues.size }

// RouteCount is how many queues, exchanges and bindings the cluster has.
func (s *State) RouteCount() int { return s.queues.size + s.exchanges.size + s.bindings.size }

// expectChanges preallocates room for changes to the given number of queues, so that a failover is not delayed by growing the lists.
func (s *State) expectChanges(queues int) {
	if s.changeIndexByQueue == nil {
		s.changes, s.changeIndexByQueue = slices.Grow(s.changes, queues), make(map[uint64]int, queues)
	}
}
