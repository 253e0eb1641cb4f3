package pack

import (
	"cmp"
	"slices"
	"time"

	"warren/dataplane/storage/record"
)

const (
	// MaxSequentialGap is how many bytes may lie between two messages of a queue that count as stored in sequence.
	MaxSequentialGap = 4 << 10
	// seekCost is about how many bytes a network volume reads in the time of one seek.
	seekCost = 256 << 10
)

// needsManySeeks says whether reading a file queue by queue would spend more time on seeks than on bytes.
func needsManySeeks(locations *record.Locations, size int64) bool {
	var seeks int64
	var before record.Location
	for l := range locations.All {
		gap := int64(l.Off) - before.End()
		sameQueue := before.Size > 0 && l.Queue == before.Queue
		if sameQueue && (gap < 0 || gap > MaxSequentialGap) {
			seeks++
		}
		before = l
	}
	return seeks > size/seekCost
}

// Policy holds the store's settings and state on which Plan depends. Plan decides which packs are compacted, that is, have their live
// messages copied to a new pack.
type Policy struct {
	// MaxStepBytes is how many bytes one step may copy, unless a single pack has more.
	MaxStepBytes int64
	// Slack is how many bytes the packs may take beyond twice the size of their live messages.
	Slack int64
	// LowSpace says that the disk has little room, so every pack that is half dead is copied.
	LowSpace bool
	// Blocked says that publishers are blocked by a disk alarm which copying can end, so every pack with a positive ReclaimableAt is copied.
	Blocked bool
	// Now is the time at which the packs' ReclaimableAt is judged.
	Now time.Time
	// SortBelow is the ID below which scattered packs are sorted. A pack is scattered if reading one queue's messages takes many seeks, and
	// copying the pack sorts them. The newest packs are left alone, because they may be consumed soon.
	SortBelow uint32
}

// Excess returns by how many bytes the packs with live messages exceed their bound, which is twice the size of those messages plus slack.
// It is negative within that bound.
func Excess(packs []Info, slack int64) int64 {
	excess := -slack
	for _, p := range packs {
		if p.Live > 0 {
			excess += p.Size + p.IndexSize - 2*p.Live
		}
	}
	return excess
}

// Plan chooses the packs whose live messages are copied to one new pack in the next step of compaction.
//
// The emptiest packs go first, and only while all packs together exceed their bound (Excess). So a backlog that is consumed in order is
// never copied. Unless publishers are blocked, such a step copies less than it frees. A byte is freed only once, so all steps together copy
// less than was published. Sorting copies a message once more at most, because a new pack is never scattered.
func Plan(packs []Info, policy Policy) []Info {
	excess := Excess(packs, policy.Slack)
	rest := slices.DeleteFunc(slices.Clone(packs), func(p Info) bool { return p.Live <= 0 }) // dead packs are deleted without a copy
	var s compactionStep
	slices.SortStableFunc(rest, func(a, b Info) int { return cmp.Compare(a.Live*b.Size, b.Live*a.Size) }) // by Live/Size, without a division
	rest = s.selectWhere(rest, func(p Info) bool {
		unblocks := policy.Blocked && p.ReclaimableAt(policy.Now) > 0
		sparse := p.Garbage() > p.Live
		needed := policy.LowSpace || s.freed < excess
		fits := s.copied == 0 || s.copied+p.Live <= policy.MaxStepBytes
		return (unblocks || (sparse && needed)) && fits
	})
	// If nothing is copied to free space, the step copies one pack that is damaged or scattered.
	rest = s.selectWhere(rest, func(p Info) bool {
		needsSorting := p.Scattered && p.ID < policy.SortBelow && !policy.LowSpace
		return s.copied == 0 && (p.Damaged || needsSorting)
	})
	// Small packs are merged in, or each step would leave one more small pack. A pack is merged only with at least half as many other live
	// bytes as its own, so its messages are copied only a few times before their pack is large. Merging must not make the step copy more
	// than it frees.
	slices.SortStableFunc(rest, func(a, b Info) int { return cmp.Compare(a.Live, b.Live) })
	s.selectWhere(rest, func(p Info) bool {
		return p.Size < policy.MaxStepBytes/4 && p.Live <= 2*s.copied && s.copied+p.Live <= min(s.freed, policy.MaxStepBytes)
	})
	return s.packs
}

// compactionStep is the selection that Plan is building, with the bytes that it will copy and free.
type compactionStep struct {
	packs         []Info
	copied, freed int64
}

// selectWhere adds the packs for which wanted is true to the step, and returns the other packs.
func (s *compactionStep) selectWhere(packs []Info, wanted func(Info) bool) (rest []Info) {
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
