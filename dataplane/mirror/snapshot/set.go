package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sort"
	"strconv"
	"strings"

	"warren/dataplane/storage/backingqueue"
)

// Set is a set of positions, as ascending runs like those of the store. Runs neither touch nor overlap. Only Add changes a set.
type Set []backingqueue.Range

// MaxPosition is the highest position that a Set can hold.
const MaxPosition = math.MaxUint64 - 1

// Between is the set of the positions from first on and below end.
func Between(first, end uint64) Set {
	if end <= first {
		return nil
	}
	return Set{{First: first, Last: end - 1}}
}

// Union is the set of all positions in the runs, which may be in any order.
func Union(runs ...[]backingqueue.Range) Set { return backingqueue.Union(runs...) }

// Add adds a position above all others.
func (s *Set) Add(position uint64) { s.add(backingqueue.Range{First: position, Last: position}) }

func (s *Set) add(r backingqueue.Range) { *s = backingqueue.JoinRanges(*s, r) }

// Count is the number of positions.
func (s Set) Count() (n uint64) {
	for _, r := range s {
		n += r.Last - r.First + 1
	}
	return n
}

// First is the lowest position of a set that is not empty.
func (s Set) First() uint64 { return s[0].First }

// Last is the highest position of a set that is not empty.
func (s Set) Last() uint64 { return s[len(s)-1].Last }

// runsFrom drops the runs that end below a position.
func (s Set) runsFrom(position uint64) Set {
	return s[sort.Search(len(s), func(i int) bool { return s[i].Last >= position }):]
}

// Has reports whether a position is in the set.
func (s Set) Has(position uint64) bool {
	s = s.runsFrom(position)
	return len(s) > 0 && s[0].First <= position
}

// Intersect returns the positions that are in both sets. It is fastest if s is the smaller one.
func (s Set) Intersect(other Set) (both Set) {
	for _, r := range s {
		other = other.runsFrom(r.First)
		for _, o := range other {
			if o.First > r.Last {
				break
			}
			both = append(both, backingqueue.Range{First: max(r.First, o.First), Last: min(r.Last, o.Last)})
		}
	}
	return both
}

// Without returns the positions of s that are not in other.
func (s Set) Without(other Set) (rest Set) {
	for _, r := range s {
		other = other.runsFrom(r.First)
		for _, o := range other {
			if o.First > r.Last {
				break
			}
			if o.First > r.First {
				rest = append(rest, backingqueue.Range{First: r.First, Last: o.First - 1})
			}
			r.First = o.Last + 1
		}
		if r.First <= r.Last {
			rest = append(rest, r)
		}
	}
	return rest
}

// Split divides the set into parts of n positions; the last may have fewer.
func (s Set) Split(n uint64) (parts []Set) {
	var part Set
	room := n
	for _, r := range s {
		for r.Last-r.First+1 >= room {
			parts = append(parts, append(part, backingqueue.Range{First: r.First, Last: r.First + room - 1}))
			r.First, part, room = r.First+room, nil, n
		}
		if r.First <= r.Last {
			part, room = append(part, r), room-(r.Last-r.First+1)
		}
	}
	if len(part) > 0 {
		parts = append(parts, part)
	}
	return parts
}

var errSet = errors.New("malformed set of positions")

// read adds a run that came from a file or a peer.
func (s *Set) read(first, last uint64) error {
	if last < first || last > MaxPosition || len(*s) > 0 && first <= s.Last() {
		return errSet
	}
	s.add(backingqueue.Range{First: first, Last: last})
	return nil
}

// MarshalText writes the set as in the files of a backup: "1-100,105".
func (s Set) MarshalText() (text []byte, _ error) {
	for i, r := range s {
		if i > 0 {
			text = append(text, ',')
		}
		text = strconv.AppendUint(text, r.First, 10)
		if r.Last > r.First {
			text = strconv.AppendUint(append(text, '-'), r.Last, 10)
		}
	}
	return text, nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Set) UnmarshalText(text []byte) error {
	*s = nil
	if len(text) == 0 {
		return nil
	}
	for run := range strings.SplitSeq(string(text), ",") {
		from, to, isRange := strings.Cut(run, "-")
		if !isRange {
			to = from
		}
		first, errFirst := strconv.ParseUint(from, 10, 64)
		last, errLast := strconv.ParseUint(to, 10, 64)
		if errFirst != nil || errLast != nil || s.read(first, last) != nil {
			return fmt.Errorf("%w: %q", errSet, run)
		}
	}
	return nil
}

// MarshalBinary writes the set as it crosses the network: for each run its distance from the one before and its length less one.
func (s Set) MarshalBinary() ([]byte, error) {
	b, at := make([]byte, 0, 4*len(s)), uint64(0)
	for _, r := range s {
		b, at = binary.AppendUvarint(binary.AppendUvarint(b, r.First-at), r.Last-r.First), r.Last
	}
	return b, nil
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (s *Set) UnmarshalBinary(b []byte) error {
	*s = nil
	for at := uint64(0); len(b) > 0; at = s.Last() {
		gap, n := binary.Uvarint(b)
		if n <= 0 {
			return errSet
		}
		length, m := binary.Uvarint(b[n:])
		if m <= 0 || s.read(at+gap, at+gap+length) != nil {
			return errSet
		}
		b = b[n+m:]
	}
	return nil
}
