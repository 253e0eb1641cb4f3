package queue

import (
	"cmp"
	"hash/fnv"
	"slices"

	"warren/dataplane/base/minheap"
)

// KeyMemory is the node's memory for the keys of all queues with groups.
type KeyMemory interface {
	TryTake(bytes int64) bool
	Release(bytes int64)
}

const (
	// keyBytes is the memory that a key takes, and positionBytes that of each ready message.
	keyBytes, positionBytes = 176, 8
	// sharedGroups is the number of groups that the keys share for which KeyMemory has no room. Their IDs are the numbers below it.
	sharedGroups = 256
)

// keyGroup holds the ready messages of one key, or of several that share it.
type keyGroup struct {
	id   uint64
	seqs []uint64 // a heap of positions
	gone int      // how many of seqs are known to be removed
	// bytes is the size of the bodies of the others. A message that the disk has lost counts until the group is empty.
	bytes int64
	// away counts the messages that have left the heap and may come back: the outstanding, delayed, rejected and lent ones.
	away           int32
	listedAsSparse bool
	barrier        Op // what the group waits for while it is settling

	ageIndex, lengthIndex, sizeIndex int32 // in the keyIndex's heaps, while seqs is not empty
	line                             *groupLine
	previous, next                   *keyGroup // in line
}

// length is the number of the group's ready messages.
func (g *keyGroup) length() int { return max(0, len(g.seqs)-g.gone) }

func (g *keyGroup) isShared() bool { return g.id < sharedGroups }
func (g *keyGroup) isSparse() bool { return g.gone > 0 && 2*g.gone >= len(g.seqs) }

// groupLine is a list of groups, each of which has messages and is in no other line.
type groupLine struct {
	first, last      *keyGroup
	groups, messages int
}

// moveTo takes the group out of its line, and appends it to another unless that is nil.
func (g *keyGroup) moveTo(to *groupLine) {
	if from := g.line; from != nil {
		before, after := &from.first, &from.last
		if g.previous != nil {
			before = &g.previous.next
		}
		if g.next != nil {
			after = &g.next.previous
		}
		*before, *after = g.next, g.previous
		from.groups, from.messages = from.groups-1, from.messages-g.length()
	}
	g.line, g.previous, g.next = to, nil, nil
	if to == nil {
		return
	}
	if to.last == nil {
		to.first = g
	} else {
		to.last.next, g.previous = g, to.last
	}
	to.last, to.groups, to.messages = g, to.groups+1, to.messages+g.length()
}

// keyIndex finds a group by its key, and the groups with the oldest message, with the most messages and with the most bytes.
type keyIndex struct {
	memory                  KeyMemory // nil sets no limit
	byID                    map[uint64]*keyGroup
	byAge, byLength, bySize []*keyGroup // heaps of the groups that have messages
	messages                int         // the sum of the groups' lengths
	bytes                   int64       // the sum of the groups' bytes
	shared                  int         // how many of the groups are shared ones
	mostKeys                int         // since byID was made
}

var (
	oldestFirst = minheap.Order[*keyGroup]{
		Less:   func(a, b *keyGroup) bool { return a.seqs[0] < b.seqs[0] },
		OnMove: func(g *keyGroup, index int) { g.ageIndex = int32(index) },
	}
	longestFirst = minheap.Order[*keyGroup]{
		Less:   func(a, b *keyGroup) bool { return compareLengths(a, b) < 0 },
		OnMove: func(g *keyGroup, index int) { g.lengthIndex = int32(index) },
	}
	largestFirst = minheap.Order[*keyGroup]{
		Less: func(a, b *keyGroup) bool {
			return cmp.Or(cmp.Compare(b.bytes, a.bytes), cmp.Compare(a.seqs[0], b.seqs[0])) < 0
		},
		OnMove: func(g *keyGroup, index int) { g.sizeIndex = int32(index) },
	}
)

// compareLengths orders groups with messages by their length, the longest first, and then by their age.
func compareLengths(a, b *keyGroup) int {
	return cmp.Or(b.length()-a.length(), cmp.Compare(a.seqs[0], b.seqs[0]))
}

// idOf returns the ID of a key's own group, which is a hash. Keys whose hashes collide share a group, which costs no order.
func idOf(key string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(key))
	return h.Sum64() | 1<<63
}

// find returns the group that has the messages of a key, or nil.
func (x *keyIndex) find(id uint64) *keyGroup {
	g := x.byID[id]
	if g == nil && x.shared > 0 {
		return x.byID[id%sharedGroups]
	}
	return g
}

// findOrAdd returns the group for a message of a key. A key gets no group of its own while its shared group exists, because that group may
// have earlier messages of the key.
func (x *keyIndex) findOrAdd(id uint64) *keyGroup {
	if g := x.find(id); g != nil {
		return g
	}
	hasRoom := x.memory == nil || x.memory.TryTake(keyBytes)
	if !hasRoom {
		id %= sharedGroups
		x.shared++
	}
	g := &keyGroup{id: id}
	x.byID[id] = g
	x.mostKeys = max(x.mostKeys, len(x.byID))
	return g
}

// forget drops a group that has no messages any more.
func (x *keyIndex) forget(g *keyGroup) {
	delete(x.byID, g.id)
	if g.isShared() {
		x.shared--
	} else if x.memory != nil {
		x.memory.Release(keyBytes)
	}
	// Maps and slices do not shrink by themselves, and the memory of the forgotten keys has been given to other queues.
	if x.mostKeys > 1024 && len(x.byID) < x.mostKeys/4 {
		smaller := make(map[uint64]*keyGroup, len(x.byID))
		for id, kept := range x.byID {
			smaller[id] = kept
		}
		x.byID, x.mostKeys = smaller, len(smaller)
		x.byAge, x.byLength, x.bySize = slices.Clone(x.byAge), slices.Clone(x.byLength), slices.Clone(x.bySize)
	}
}

// release gives the memory of all keys back.
func (x *keyIndex) release() {
	if x.memory != nil {
		x.memory.Release(int64(len(x.byID)-x.shared) * keyBytes)
	}
	x.memory = nil // a call that the end of the term has interrupted may still add or forget groups
}

// change calls edit, which changes a group's messages, and brings the counts and the heaps up to date.
func (x *keyIndex) change(g *keyGroup, edit func()) {
	had, before, bytesBefore := len(g.seqs) > 0, g.length(), g.bytes
	edit()
	if cap(g.seqs) > 16 && len(g.seqs) < cap(g.seqs)/4 {
		g.seqs = slices.Clone(g.seqs)
	}
	x.messages += g.length() - before
	if g.line != nil {
		g.line.messages += g.length() - before
	}
	switch has := len(g.seqs) > 0; {
	case has && had:
		oldestFirst.Fix(x.byAge, int(g.ageIndex))
		longestFirst.Fix(x.byLength, int(g.lengthIndex))
		largestFirst.Fix(x.bySize, int(g.sizeIndex))
	case has:
		oldestFirst.Push(&x.byAge, g)
		longestFirst.Push(&x.byLength, g)
		largestFirst.Push(&x.bySize, g)
	case had:
		g.gone, g.bytes = 0, 0
		oldestFirst.Remove(&x.byAge, int(g.ageIndex))
		longestFirst.Remove(&x.byLength, int(g.lengthIndex))
		largestFirst.Remove(&x.bySize, int(g.sizeIndex))
	}
	x.bytes += g.bytes - bytesBefore
}

// push adds the position of a message with a body of so many bytes to a group, and shift removes the group's first position.
func (x *keyIndex) push(g *keyGroup, seq uint64, bytes int64) {
	x.change(g, func() {
		bySeq.Push(&g.seqs, seq)
		g.bytes += bytes
	})
}

func (x *keyIndex) shift(g *keyGroup, bytes int64) {
	x.change(g, func() {
		bySeq.Pop(&g.seqs)
		g.bytes -= bytes
	})
}
