package backup

import (
	"fmt"
	"maps"
	"slices"

	"warren/ctl/admin"
)

// storedOverhead is roughly how many more bytes a message takes on a node's disk than in a backup.
const storedOverhead = 60

// diskNeeded returns by how many bytes each copy of a queue will grow during the rest of the restore. A tenth is added for files that are
// being written.
func (q *destination) diskNeeded() int64 {
	var bytes int64
	skip := q.kept() // the messages that an earlier attempt has restored
	for _, b := range q.source.Blocks {
		count := b.Positions.Count()
		if skip < count {
			bytes += int64(b.Size) + storedOverhead*int64(count)
		}
		skip -= min(skip, count)
	}
	return bytes + bytes/10
}

// checkDisks reports the nodes whose disk alarm would stop the restore, unless consumers take messages meanwhile. Gets is how many bytes
// the restore adds to a node, and Room is the node's free space above its disk_free_limit.
func (a *attempt) checkDisks(disks map[string]admin.BackupDisk) {
	for _, node := range slices.Sorted(maps.Keys(disks)) {
		switch d := disks[node]; {
		case !d.Known:
			a.warnOnce(fmt.Sprintf("%s needs about %.1f MB for the messages, and does not say how much room it has (look at its disk)", node, float64(d.Gets)/1e6))
		case d.Gets > d.Room:
			text := fmt.Sprintf("%s needs about %.1f MB for the messages, and has %.1f MB above its disk_free_limit", node, float64(d.Gets)/1e6, float64(d.Room)/1e6)
			a.out.NoRoom = append(a.out.NoRoom, text)
			if !a.Sealed { // a sealed cluster has no publishers to block
				a.warnOnce(text + ", so its alarm will block all publishers (enlarge the disk, or restore less at a time)")
			}
		}
	}
}
