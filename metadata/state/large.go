package state

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"strings"
)

// maxLeaf is how many entries a leaf of a largeTable holds at most.
const maxLeaf = 512

// largeTable is an ordered map for objects of which there may be a million: a change moves the entries of one leaf, not of the whole table.
type largeTable[K cmp.Ordered, V any] struct {
	leaves []table[K, V] // ascending; none is empty
	size   int
}

// leaf is the index of the leaf that holds k, or would hold it. There is at least one leaf.
func (t *largeTable[K, V]) leaf(k K) int {
	return max(sort.Search(len(t.leaves), func(i int) bool { return t.leaves[i].keys[0] > k })-1, 0)
}

func (t *largeTable[K, V]) len() int { return t.size }

func (t *largeTable[K, V]) get(k K) (v V, ok bool) {
	if t.size == 0 {
		return v, false
	}
	return t.leaves[t.leaf(k)].get(k)
}

func (t *largeTable[K, V]) put(k K, v V) {
	if t.size == 0 {
		t.leaves, t.size = []table[K, V]{{keys: []K{k}, vals: []V{v}}}, 1
		return
	}
	i := t.leaf(k)
	l := &t.leaves[i]
	before := len(l.keys)
	l.put(k, v)
	if t.size += len(l.keys) - before; len(l.keys) > maxLeaf {
		const half = maxLeaf / 2
		upper := table[K, V]{keys: slices.Clone(l.keys[half:]), vals: slices.Clone(l.vals[half:])}
		l.keys, l.vals = slices.Clone(l.keys[:half]), slices.Clone(l.vals[:half])
		t.leaves = slices.Insert(t.leaves, i+1, upper)
	}
}

func (t *largeTable[K, V]) del(k K) {
	if t.size == 0 {
		return
	}
	i := t.leaf(k)
	l := &t.leaves[i]
	before := len(l.keys)
	l.del(k)
	if t.size -= before - len(l.keys); len(l.keys) == 0 {
		t.leaves = slices.Delete(t.leaves, i, i+1)
	}
}

// all is a copy, so that the caller may change the table while it walks.
func (t *largeTable[K, V]) all() []V {
	if t.size == 0 {
		return nil
	}
	out := make([]V, 0, t.size)
	for i := range t.leaves {
		out = append(out, t.leaves[i].vals...)
	}
	return out
}

// runs calls each with the values whose keys begin with prefix, a leaf at a time. K is string.
func (t *largeTable[K, V]) runs(prefix K, each func([]V)) {
	if t.size == 0 {
		return
	}
	first := t.leaf(prefix)
	for i := first; i < len(t.leaves); i++ {
		run := t.leaves[i].run(prefix)
		if len(run) == 0 && i > first {
			return
		}
		each(run)
	}
}

// run is the part of the values whose keys begin with prefix. K is string.
func (t *table[K, V]) run(prefix K) []V {
	keys, text := any(t.keys).([]string), any(prefix).(string)
	i, _ := slices.BinarySearch(keys, text)
	n := sort.Search(len(keys)-i, func(j int) bool { return !strings.HasPrefix(keys[i+j], text) })
	return t.vals[i : i+n]
}

func (t *table[K, V]) runs(prefix K, each func([]V)) { each(t.run(prefix)) }

// prefixed is a table of either size with keys that are strings.
type prefixed[V any] interface {
	runs(prefix string, each func([]V))
}

// under are the values whose keys begin with prefix.
func under[V any](t prefixed[V], prefix string) (out []V) {
	t.runs(prefix, func(run []V) { out = append(out, run...) })
	return out
}

// countUnder is len(under(t, prefix)) without the copy.
func countUnder[V any](t prefixed[V], prefix string) (n int) {
	t.runs(prefix, func(run []V) { n += len(run) })
	return n
}

// unshare gives the table memory of its own.
func (t *table[K, V]) unshare() { t.keys, t.vals = slices.Clone(t.keys), slices.Clone(t.vals) }

func (t *largeTable[K, V]) unshare() {
	t.leaves = slices.Clone(t.leaves)
	for i := range t.leaves {
		t.leaves[i].unshare()
	}
}

// Clone returns a state with the same content, to which commands may be applied while s is read. The records are shared.
func (s *State) Clone() *State {
	c := *s
	for _, t := range []interface{ unshare() }{
		&c.nodes, &c.vhosts, &c.users, &c.permissions, &c.exchanges, &c.bindings, &c.policies, &c.operators, &c.queues, &c.sessions,
		&c.topics, &c.vhostLimits, &c.userLimits, &c.globals, &c.parameters, &c.bindingsTo, &c.queueNames, &c.replays,
	} {
		t.unshare()
	}
	for i, se := range c.sessions.vals {
		own := *se
		own.Done = slices.Clone(se.Done)
		c.sessions.vals[i] = &own
	}
	c.features, c.replicas, c.masters = slices.Clone(s.features), maps.Clone(s.replicas), maps.Clone(s.masters)
	return &c
}

// QueueCount is how many queues the cluster has.
func (s *State) QueueCount() int { return s.queues.len() }

// expectChanges makes room for the changes of so many queues: a failover would wait while the lists grow.
func (s *State) expectChanges(queues int) {
	if s.touched == nil {
		s.changes, s.touched = slices.Grow(s.changes, queues), make(map[uint64]int, queues)
	}
}
