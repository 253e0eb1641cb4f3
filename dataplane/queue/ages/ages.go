// Package ages records when the messages of a queue arrived, without storing a time for each message (docs/design/mirroring.md, Ages). A
// Table has one Mark for each run of messages that arrived close together.
package ages

import (
	"math"
	"slices"
	"sort"

	"warren/metadata/base/clock"
)

const (
	// grain is the period, in milliseconds, within which arrivals share a mark.
	grain = 1000
	// coarseness limits the merging of older marks: a merged mark spans at most 1/coarseness of its age, which is under 2 %.
	coarseness = 64
)

// Arrival is the interval within which a message arrived. From is 0 if it is only known that the message was there at To.
type Arrival struct{ From, To clock.Even }

// IsLowerBound reports whether the message may be older than Since says, by any amount.
func (a Arrival) IsLowerBound() bool { return a.From == 0 }

// Since is the time from which the message's age is counted.
func (a Arrival) Since() clock.Even {
	if a.IsLowerBound() {
		return a.To
	}
	return a.From
}

// Seconds returns the age in seconds of a message that arrived at since.
func Seconds(since, now clock.Even) int64 { return max(now.Sub(since), 0) / 1000 }

// Mark is the arrival of the messages from position Seq up to the next mark.
type Mark struct {
	Seq uint64
	Arrival
}

// Table has marks in the order of their positions.
type Table []Mark

// Of is the arrival of the message at a position, as of now.
func (t Table) Of(seq uint64, now clock.Even) Arrival {
	switch n := len(t.Before(seq + 1)); {
	case n > 0:
		return t[n-1].Arrival
	case len(t) > 0:
		return Arrival{To: t[0].Since()}
	}
	return Arrival{To: now}
}

// Before is the part of the table that is about the positions below seq.
func (t Table) Before(seq uint64) Table {
	return t[:sort.Search(len(t), func(i int) bool { return t[i].Seq >= seq })]
}

// Covers reports whether a message that arrives now needs no mark of its own.
func (t Table) Covers(now clock.Even) bool {
	if len(t) == 0 {
		return false
	}
	last := &t[len(t)-1]
	return !last.IsLowerBound() && last.From <= now && now < last.To
}

// Add adds a mark for the queue's newest message, which arrives now at the position seq.
func (t Table) Add(seq uint64, now clock.Even) Table {
	return append(t.Before(seq), Mark{seq, Arrival{now, now + grain}})
}

// Compact drops the marks whose messages are gone, and merges neighbouring marks that are close together compared with their age. holds
// reports whether there is a message in [first, end). Compact reuses the table's memory.
func (t Table) Compact(now clock.Even, holds func(first, end uint64) bool) Table {
	kept := t[:0]
	for i, m := range t {
		end := uint64(math.MaxUint64)
		if i+1 < len(t) {
			end = t[i+1].Seq
		}
		if !holds(m.Seq, end) {
			continue
		}
		if n := len(kept); n > 0 && !kept[n-1].IsLowerBound() && !m.IsLowerBound() {
			both := Arrival{min(kept[n-1].From, m.From), max(kept[n-1].To, m.To)}
			if both.To.Sub(both.From) <= (now.Sub(both.To))/coarseness {
				kept[n-1].Arrival = both
				continue
			}
		}
		kept = append(kept, m)
	}
	if cap(kept) > 4*(len(kept)+1) {
		return slices.Clone(kept)
	}
	return kept
}
