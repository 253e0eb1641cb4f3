package backingqueue

import (
	"cmp"
	"slices"
)

// JoinRanges appends the ranges in more to rs. A range that begins within the last range, or directly after it, is merged into that range.
func JoinRanges(rs []Range, more ...Range) []Range {
	for _, r := range more {
		if n := len(rs); n > 0 && r.First >= rs[n-1].First && max(r.First, 1)-1 <= rs[n-1].Last {
			rs[n-1].Last = max(rs[n-1].Last, r.Last)
		} else {
			rs = append(rs, r)
		}
	}
	return rs
}

// Union merges lists of ranges, which may be in any order, into ascending ranges that neither touch nor overlap.
func Union(runs ...[]Range) []Range {
	all := slices.Concat(runs...)
	slices.SortFunc(all, func(a, b Range) int { return cmp.Compare(a.First, b.First) })
	return JoinRanges(nil, all...)
}
