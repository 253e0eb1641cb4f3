package pack

import (
	"cmp"
	"slices"
	"time"

	"warren/dataplane/storage/record"
)

const (
	// Near is how many bytes may lie between two messages of a queue that count as stored in sequence.
	Near = 4 << 10
	// seekCost is about how many bytes a network volume reads in the time of one seek.
	seekCost = 256 << 10
)

// scattered says whether reading a file queue by queue would spend more time on seeks than on bytes.
func scattered(locations *record.Locations, size int64) bool {
	var seeks int64
	var before record.Location
	for l := range locations.All {
		gap := int64(l.Off) - before.End()
		sameQueue := before.Size > 0 && l.Queue == before.Queue
		if sameQueue && (gap < 0 || gap > Near) {
			seeks++
		}
		before = l
	}
	return seeks > size/seekCost
}

// Policy is what Plan has to know of the store.
type Policy struct {
	// Most is how many bytes one step may copy, unless a single pack has more.
	Most int64
	// Slack is how many bytes the packs may take beyond twice what is alive.
	Slack int64
	// Tight says that the disk has little room, so that every pack is copied that is half dead.
	Tight bool
	// Blocked says that publishers wait for a disk alarm which copying can end, so that every pack is copied that has a Gain.
	Blocked bool
	// Now is the time at which the packs' Gain is judged.
	Now time.Time
	// SortBelow is the ID below which scattered packs are sorted.
	SortBelow uint32
}

// Excess is how many bytes the packs with live messages take beyond twice what is alive and the slack. It is negative within that bound.
func Excess(packs []Info, slack int64) int64 {
	excess := -slack
	for _, p := range packs {
		if p.Live > 0 {
			excess += p.Size + p.IndexSize - 2*p.Live
		}
	}
	return excess
}

// Plan chooses the packs whose messages are written to one new pack next.
//
// The emptiest packs go first, and only while all together take too much. So a backlog that is consumed in order is never copied.
// Unless publishers are blocked, such a step copies less than it frees, and a byte is freed only once: all steps together copy less
// than was published. Sorting copies a message once more at most, because no pack that is written is scattered.
func Plan(packs []Info, policy Policy) []Info {
	excess := Excess(packs, policy.Slack)
	rest := slices.DeleteFunc(slices.Clone(packs), func(p Info) bool { return p.Live <= 0 }) // they are dropped anyway
	var s step
	slices.SortStableFunc(rest, func(a, b Info) int { return cmp.Compare(a.Live*b.Size, b.Live*a.Size) })
	rest = s.take(rest, func(p Info) bool {
		unblocks := policy.Blocked && p.Gain(policy.Now) > 0
		sparse := p.Garbage() > p.Live
		needed := policy.Tight || s.freed < excess
		fits := s.copied == 0 || s.copied+p.Live <= policy.Most
		return (unblocks || (sparse && needed)) && fits
	})
	rest = s.take(rest, func(p Info) bool {
		needsSorting := p.Scattered && p.ID < policy.SortBelow && !policy.Tight
		return s.copied == 0 && (p.Damaged || needsSorting)
	})
	// Small packs come along, or each step would leave one more. Each grows by half at least, so it is copied only a few times.
	slices.SortStableFunc(rest, func(a, b Info) int { return cmp.Compare(a.Live, b.Live) })
	s.take(rest, func(p Info) bool {
		return p.Size < policy.Most/4 && p.Live <= 2*s.copied && s.copied+p.Live <= min(s.freed, policy.Most)
	})
	return s.packs
}

// step is a plan in the making.
type step struct {
	packs         []Info
	copied, freed int64
}

// take adds the packs that are wanted, and returns the others.
func (s *step) take(packs []Info, wanted func(Info) bool) (rest []Info) {
	for _, p := range packs {
		if !wanted(p) {
			rest = append(rest, p)
			continue
		}
		s.packs = append(s.packs, p)
		s.copied += p.Live
		s.freed += p.Garbage()
	}
	return rest
}
