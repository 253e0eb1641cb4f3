package archive

import (
	"fmt"
	"slices"
)

// A backup from data directories is made from the disks of stopped nodes. Its ID says when the disks were read, not how old their contents
// are, so an earlier backup can hold a later state. This file detects that.

// RegressedBackup says that the earlier backup By has more of Queue than the later backup ID, which is from data directories.
type RegressedBackup struct {
	ID, By string
	Queue  Name
}

// String is the note for the operator.
func (s *RegressedBackup) String() string {
	return fmt.Sprintf("backup %s is from data directories that are behind the earlier backup %s for %s", s.ID, s.By, s.Queue)
}

// FindEarlierAhead finds the newest backup before b that is ahead of it in one of the wanted queues, or in any if wanted is
// nil. The result is nil if there is none that can be read, or b is not from data directories.
func (d *Dir) FindEarlierAhead(b *Backup, wanted func(Name) bool) *RegressedBackup {
	if !b.FromData {
		return nil
	}
	next := map[uint64]uint64{}
	for i := range b.Queues {
		next[b.Queues[i].ID] = b.Queues[i].Next
	}
	missingNames := b.missingNames()
	ids, _ := d.IDs() // the caller has listed the IDs too, and has reported any error
	for _, id := range slices.Backward(ids) {
		if id >= b.ID {
			continue
		}
		old, _, err := d.Load(id)
		if err != nil || old.Cluster != b.Cluster {
			continue
		}
		oldLacking := old.missingNames()
		for _, q := range old.Queues {
			if !b.Covers(q.VHost) || wanted != nil && !wanted(q.Name) {
				continue
			}
			// The earlier backup is ahead if its queue has reached a later position (further), if it has the queue at the same position
			// without the gap that b reports (fuller), or if the queue's ID is above b.Index, the highest ID that b's metadata can have
			// given out (newer).
			reached, has := next[q.ID]
			further := has && q.Next > max(reached, 1)
			fuller := has && q.Next == reached && len(q.Blocks) > 0 && missingNames[q.Name] && !oldLacking[q.Name]
			newer := !has && b.Index > 0 && q.ID > b.Index
			if further || fuller || newer {
				return &RegressedBackup{ID: b.ID, By: id, Queue: q.Name}
			}
		}
		if !old.FromData && old.Complete() && len(old.VHosts) == 0 {
			break // older backups cannot be ahead of this complete one
		}
	}
	return nil
}

// missingNames returns the set of the names in Missing.
func (b *Backup) missingNames() map[Name]bool {
	names := map[Name]bool{}
	for _, m := range b.Missing {
		names[m.Name] = true
	}
	return names
}
