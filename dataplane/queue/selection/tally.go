package selection

import (
	"cmp"
	"slices"
	"strings"
)

// MostGroups is how many groups a Tally tells apart.
const MostGroups = 10_000

// Values has one value for each facet, and empty ones after those.
type Values [mostFacets]string

// Group counts the messages that have the same values.
type Group struct {
	Values    Values `msgpack:"v"`
	Messages  int    `msgpack:"n"`
	Bytes     int64  `msgpack:"b"`
	OldestAge int64  `msgpack:"a"` // seconds
}

// Tally counts messages. Others are those of Messages for whose groups there was no room.
type Tally struct {
	Messages int     `msgpack:"n"`
	Others   int     `msgpack:"o"`
	Groups   []Group `msgpack:"g"`

	index map[Values]int
}

// Add counts more messages.
func (t *Tally) Add(more Group) {
	t.Messages += more.Messages
	if i, known := t.index[more.Values]; known {
		g := &t.Groups[i]
		g.Messages, g.Bytes, g.OldestAge = g.Messages+more.Messages, g.Bytes+more.Bytes, max(g.OldestAge, more.OldestAge)
		return
	}
	if len(t.Groups) == MostGroups {
		t.Others += more.Messages
		return
	}
	if t.index == nil {
		t.index = map[Values]int{}
	}
	for i, v := range more.Values {
		more.Values[i] = strings.Clone(v) // it may be a part of something large
	}
	t.index[more.Values], t.Groups = len(t.Groups), append(t.Groups, more)
}

// Merge adds what a step has counted.
func (t *Tally) Merge(step *Tally) {
	for _, g := range step.Groups {
		t.Add(g)
	}
}

// Sort puts the largest groups first. Nothing is added afterwards.
func (t *Tally) Sort() {
	t.index = nil
	slices.SortFunc(t.Groups, func(a, b Group) int {
		return cmp.Or(cmp.Compare(b.Messages, a.Messages), slices.Compare(a.Values[:], b.Values[:]))
	})
}
