package mirror

import (
	"slices"
	"sort"

	"warren/dataplane/storage/backingqueue"
)

// This file handles sets of positions, represented as ascending runs that do not overlap. No function here changes its arguments, except
// extend and cut.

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

// runsEndingFrom returns the tail of rs that begins with the first run that ends at or after seq.
func runsEndingFrom(rs []backingqueue.Range, seq uint64) []backingqueue.Range {
	return rs[sort.Search(len(rs), func(i int) bool { return rs[i].Last >= seq }):]
}

// intersect returns the positions of rs that are also in others. Its cost grows with the length of others, and hardly
// with that of rs.
func intersect(rs, others []backingqueue.Range) (both []backingqueue.Range) {
	for _, o := range others {
		for _, r := range runsEndingFrom(rs, o.First) {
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
		for _, o := range runsEndingFrom(others, r.First) {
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

// span returns the positions from first up to, but not including, end.
func span(first, end uint64) []backingqueue.Range {
	if first >= end {
		return nil
	}
	return []backingqueue.Range{{First: first, Last: end - 1}}
}

// cut removes the positions of g from rs in place. Unlike subtract, it allocates nothing, and is fast for the first positions of a
// long list.
func cut(rs []backingqueue.Range, g backingqueue.Range) []backingqueue.Range {
	from := len(rs) - len(runsEndingFrom(rs, g.First))
	to := from
	for to < len(rs) && rs[to].First <= g.Last {
		to++
	}
	if from == to {
		return rs
	}
	left := make([]backingqueue.Range, 0, 2)
	if first := rs[from].First; first < g.First {
		left = append(left, backingqueue.Range{First: first, Last: g.First - 1})
	}
	if last := rs[to-1].Last; last > g.Last {
		left = append(left, backingqueue.Range{First: g.Last + 1, Last: last})
	}
	if from == 0 && len(left) == 0 {
		return rs[to:]
	}
	return slices.Replace(rs, from, to, left...)
}

// mergeRuns returns at most the given number of runs that cover rs. The last run then includes all further runs and the gaps between them.
func mergeRuns(rs []backingqueue.Range, runs int) []backingqueue.Range {
	if len(rs) <= runs {
		return rs
	}
	covering := slices.Clone(rs[:runs])
	covering[runs-1].Last = rs[len(rs)-1].Last
	return covering
}

// allHeld returns the positions of all messages of this copy, or more if the store drops a damaged message meanwhile. It stops
// walking at the last gap, which in most queues is near the head.
func (r *Replica) allHeld() (held []backingqueue.Range) {
	st := r.q.Stats()
	left := uint64(st.Messages)
	for seq, ok := r.q.Next(0); ok; seq, ok = r.q.Next(seq + 1) {
		if left == st.LastSeq-seq+1 {
			return backingqueue.JoinRanges(held, backingqueue.Range{First: seq, Last: st.LastSeq})
		}
		held = extend(held, seq)
		left--
	}
	return held
}
