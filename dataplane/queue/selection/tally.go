package selection

import (
	"cmp"
	"slices"
	"strings"
)

// MaxGroups is the largest number of groups in a Tally.
const MaxGroups = 10_000

// Values has a message's value for each facet, a property by which messages are grouped. The unused elements are empty.
type Values [mostFacets]string

// Group counts the messages that have the same values.
type Group struct {
	Values    Values `msgpack:"v"`
	Messages  int    `msgpack:"n"`
	Bytes     int64  `msgpack:"b"`
	OldestAge int64  `msgpack:"a"` // seconds
}

// Tally counts the messages that a search has selected, in groups. Others is how many of the Messages are in no group, because there were
// MaxGroups already.
type Tally struct {
	Messages int     `msgpack:"n"`
	Others   int     `msgpack:"o"`
	Groups   []Group `msgpack:"g"`

	index map[Values]int
}

// Add adds messages to the group with the same values.
func (t *Tally) Add(more Group) {
	t.Messages += more.Messages
	if i, known := t.index[more.Values]; known {
		g := &t.Groups[i]
		g.Messages, g.Bytes, g.OldestAge = g.Messages+more.Messages, g.Bytes+more.Bytes, max(g.OldestAge, more.OldestAge)
		return
	}
	if len(t.Groups) == MaxGroups {
		t.Others += more.Messages
		return
	}
	if t.index == nil {
		t.index = map[Values]int{}
	}
	for i, v := range more.Values {
		more.Values[i] = strings.Clone(v) // so that the value does not keep a whole message in memory
	}
	t.index[more.Values], t.Groups = len(t.Groups), append(t.Groups, more)
}

// Merge adds the counts of one step of a search.
func (t *Tally) Merge(step *Tally) {
	for _, g := range step.Groups {
		t.Add(g)
	}
}

// Sort puts the largest groups first. Add must not be called afterwards.
func (t *Tally) Sort() {
	t.index = nil
	slices.SortFunc(t.Groups, func(a, b Group) int {
		return cmp.Or(cmp.Compare(b.Messages, a.Messages), slices.Compare(a.Values[:], b.Values[:]))
	})
}
