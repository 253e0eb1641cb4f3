package archive

import (
	"cmp"
	"math"
	"slices"
	"time"

	"warren/metadata/base/clock"
)

// A standby's follower replaces its cut every few seconds. If an earlier cut has the last copy of some messages (retention.go), the follower
// reduces that cut to these messages. The result is a kept part: a manifest with the ID and the definitions of the cut, and with only the
// affected queues. This file decides, without I/O, which parts there are and which of them fit (docs/design/standby.md, Kept parts).

// MaxKeptParts is how many kept parts a standby's directory has at most.
const MaxKeptParts = 256

// keptPartReason is the entry in Missing by which every release, also one that does not know kept parts, sees that the backup is partial.
const keptPartReason = "all other queues: this is only the part of a standby's cut that its primary no longer has"

// IsKeptPart reports whether the backup is a standby's kept part. A kept part is never complete.
func (b *Backup) IsKeptPart() bool { return len(b.Queues) > 0 && b.Queues[0].Kept != nil }

// KeptUntil returns when a standby gives up a queue of a kept part, by the clock of the follower's machine. It returns the zero time if the
// queue stays until an operator releases it.
func (b *Backup) KeptUntil(q *Queue, keepDeleted time.Duration) time.Time {
	if !q.Kept.IsRemoval() || b.Clocks == nil {
		return time.Time{}
	}
	return b.Clocks.Tool.Add(time.Duration(q.Kept.At.Sub(b.Clocks.Even))*time.Millisecond + keepDeleted)
}

// keptParts returns the parts that a standby has to keep of its backups, which are ordered from the newest cut to the oldest. The backups
// whose IDs are in cuts stay whole, and get no part. A backup that already is the right part is returned as it is.
func keptParts(backups []*Backup, cuts []string, now clock.Even, fates Fates) (parts []*Backup) {
	h := newHistory(backups[0], now, fates)
	for _, b := range backups {
		last := h.add(b, coverageByManifest(b.missingNames()))
		if b.IsKeptPart() {
			last = h.reviewAll(b)
		}
		last = slices.DeleteFunc(last, func(c lastCopy) bool { return h.isOverdue(c.Claim) })
		if slices.Contains(cuts, b.ID) {
			continue
		}
		if part := partOf(b, last); part != nil {
			parts = append(parts, part)
		}
	}
	return parts
}

// reviewAll returns the queues of a kept part that are still needed.
func (h *history) reviewAll(part *Backup) (last []lastCopy) {
	for i := range part.Queues {
		if c, needed := h.review(&part.Queues[i]); needed {
			last = append(last, c)
		}
	}
	return last
}

// queuesInDoubt returns the queues whose fates may change the result of keptParts. There is none while the queues are only consumed.
func queuesInDoubt(backups []*Backup) (queues []*Queue) {
	h, seen := newHistory(backups[0], 0, nil), map[uint64]bool{}
	for i, b := range backups {
		last := h.add(b, coverageByManifest(b.missingNames()))
		if b.IsKeptPart() {
			last = h.reviewAll(b)
		}
		for _, c := range last {
			if i > 0 && !seen[c.ID] {
				seen[c.ID], queues = true, append(queues, c.Queue)
			}
		}
	}
	return queues
}

// partOf reduces b to the messages of its last copies that the next backup lacks. It returns nil if no message is left, and b itself if
// nothing changes. The part has no definitions; the manifest on disk gets those of b.
func partOf(b *Backup, last []lastCopy) *Backup {
	var queues []Queue
	changed := len(last) < len(b.Queues)
	for _, c := range last {
		q := *c.Queue
		if q.Kept == nil || *q.Kept != c.Claim {
			q.Kept, q.Blocks, changed = &c.Claim, q.blocksBeyond(c.next), true
		}
		if len(q.Blocks) > 0 {
			queues = append(queues, q)
		}
	}
	switch {
	case len(queues) == 0:
		return nil
	case !changed:
		return b
	}
	return b.withOnly(queues)
}

// withOnly returns a kept part of b that has the given queues, and no definitions.
func (b *Backup) withOnly(queues []Queue) *Backup {
	part := *b
	part.Queues, part.Missing, part.Caveats = queues, []MissingQueue{{Reason: keptPartReason}}, nil
	part.Definitions, part.Catalog, part.Verified = nil, nil, nil
	return &part
}

// sizedPart is a kept part with the disk space that it takes.
type sizedPart struct {
	*Backup
	bytes int64
}

// hasOnlyRemovals reports whether all messages of a kept part were purged or deleted, so that none is lost.
func (b *Backup) hasOnlyRemovals() bool {
	return !slices.ContainsFunc(b.Queues, func(q Queue) bool { return !q.Kept.IsRemoval() })
}

// share is how many bytes all kept parts may take together. Beyond the first limit the parts with only purged and deleted messages go, and
// beyond the second those with lost messages too.
type share struct{ removals, losses int64 }

// defaultShare is the share of the space that would be free without the kept parts. Lost messages get more than half, because a disk of twice
// the backlog's size, which is enough for following, must be able to keep the whole backlog.
func defaultShare(free int64) share { return share{removals: free / 2, losses: free / 10 * 9} }

// limitFor returns the limit beyond which a part goes.
func (s share) limitFor(p sizedPart) int64 {
	if p.hasOnlyRemovals() {
		return s.removals
	}
	return s.losses
}

// surplusParts chooses the parts to give up, so that the others fit into their share. The oldest parts go first, but those with lost
// messages only after all others, because the primary has nothing from which to bring them back. A part that exceeds its limit by itself
// goes without displacing another.
func surplusParts(parts []sizedPart, s share) (surplus []*Backup) {
	var total int64
	var fitting []sizedPart
	for _, p := range inOrderOfGivingUp(parts) {
		if p.bytes > s.limitFor(p) {
			surplus = append(surplus, p.Backup)
		} else {
			fitting, total = append(fitting, p), total+p.bytes
		}
	}
	for ; len(fitting) > 0 && total > s.limitFor(fitting[0]); fitting = fitting[1:] {
		surplus, total = append(surplus, fitting[0].Backup), total-fitting[0].bytes
	}
	for len(fitting) > MaxKeptParts {
		i := mostRoutinePart(fitting)
		surplus, fitting = append(surplus, fitting[i].Backup), slices.Delete(fitting, i, i+1)
	}
	return surplus
}

// inOrderOfGivingUp sorts the parts for surplusParts.
func inOrderOfGivingUp(parts []sizedPart) []sizedPart {
	rank := func(p sizedPart) int {
		if p.hasOnlyRemovals() {
			return 0
		}
		return 1
	}
	return slices.SortedFunc(slices.Values(parts), func(a, b sizedPart) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.ID, b.ID)) })
}

// mostRoutinePart returns the index of the part to give up because there are too many, so that routine purges and deletions do not displace
// a mistake. Removals are of one kind if they are purges of one queue, or deletions in one virtual host. A part is as routine as the rarest
// kind in it, and the first of the most routine parts goes. Parts with lost messages go only if there are no others.
func mostRoutinePart(parts []sizedPart) (index int) {
	kindOf := func(q *Queue) Name {
		if q.Kept.Cause == CauseDeleted {
			return Name{VHost: q.VHost}
		}
		return q.Name
	}
	counts, most := map[Name]int{}, 0
	for _, p := range parts {
		kinds := map[Name]bool{}
		for i := range p.Queues {
			kinds[kindOf(&p.Queues[i])] = true
		}
		for kind := range kinds {
			counts[kind]++
		}
	}
	for i, p := range parts {
		rarest := math.MaxInt
		for j := range p.Queues {
			rarest = min(rarest, counts[kindOf(&p.Queues[j])])
		}
		if p.hasOnlyRemovals() && rarest > most {
			index, most = i, rarest
		}
	}
	return index
}

// partsToMakeRoom chooses the parts to give up because the disk is full: in the order of surplusParts, until half of their space is free.
func partsToMakeRoom(parts []sizedPart) (surplus []*Backup) {
	var total, freed int64
	for _, p := range parts {
		total += p.bytes
	}
	for _, p := range inOrderOfGivingUp(parts) {
		// A full disk costs lost messages only when the next round finds it still full without all others.
		onlyLossesLeft := len(surplus) > 0 && surplus[0].hasOnlyRemovals() && !p.hasOnlyRemovals()
		if 2*freed >= total || onlyLossesLeft {
			break
		}
		surplus, freed = append(surplus, p.Backup), freed+p.bytes
	}
	return surplus
}
