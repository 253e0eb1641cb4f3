package mirror

import (
	"slices"
	"sort"

	"warren/dataplane/backingqueue"
)

// Sets of positions, as ascending runs that do not overlap. No function here changes its arguments, except extend.

// extend adds a position that is above all in rs.
func extend(rs []backingqueue.Range, seq uint64) []backingqueue.Range {
	return backingqueue.JoinRanges(rs, backingqueue.Range{First: seq, Last: seq})
}

func positionsIn(rs []backingqueue.Range) (n int) {
	for _, r := range rs {
		n += int(r.Last - r.First + 1)
	}
	return n
}

// reaching returns the tail of rs that begins with the first run that ends at or after seq.
func reaching(rs []backingqueue.Range, seq uint64) []backingqueue.Range {
	return rs[sort.Search(len(rs), func(i int) bool { return rs[i].Last >= seq }):]
}

// intersect returns the positions of rs that are also in others. Its cost grows with the length of others, and hardly
// with that of rs.
func intersect(rs, others []backingqueue.Range) (both []backingqueue.Range) {
	for _, o := range others {
		for _, r := range reaching(rs, o.First) {
			if r.First > o.Last {
				break
			}
			both = append(both, backingqueue.Range{First: max(r.First, o.First), Last: min(r.Last, o.Last)})
		}
	}
	return both
}

// subtract returns the positions of rs that are not in others.
func subtract(rs, others []backingqueue.Range) (rest []backingqueue.Range) {
	if len(others) == 0 {
		return slices.Clone(rs)
	}
	for _, r := range rs {
		covered := false
		for _, o := range reaching(others, r.First) {
			if o.First > r.Last {
				break
			}
			if o.First > r.First {
				rest = append(rest, backingqueue.Range{First: r.First, Last: o.First - 1})
			}
			covered = o.Last >= r.Last
			r.First = o.Last + 1
		}
		if !covered {
			rest = append(rest, r)
		}
	}
	return rest
}

// held returns those of the positions at which this copy holds a message.
func (r *Replica) held(rs []backingqueue.Range) (held []backingqueue.Range) {
	for _, g := range rs {
		for seq, ok := r.q.Next(g.First); ok && seq <= g.Last; seq, ok = r.q.Next(seq + 1) {
			held = extend(held, seq)
		}
	}
	return held
}

// count is how many messages this copy holds in the ranges.
func (r *Replica) count(rs []backingqueue.Range) int { return positionsIn(r.held(rs)) }
