package cold

import (
	"fmt"
	"slices"

	"warren/ctl/backup/archive"
	"warren/dataplane/storage/store"
)

// A node sets messages aside (quarantines them) when their queue continues without them. A backup does not include them, yet their last
// copy may be on the disks that the operator is about to empty. So the backup's notes say where they are.

const salvageCure = "keep that directory: 'rabbitmqctl salvage' publishes them on a node that runs on it"

// unsalvaged returns the store's sets of quarantined messages that have not all been published again.
func unsalvaged(s *store.Store) ([]store.QuarantineSet, error) {
	all, err := s.QuarantineSets()
	return slices.DeleteFunc(all, func(set store.QuarantineSet) bool { return set.Published >= set.Messages }), err
}

// setAsideReason returns a sentence that says where messages of a queue were set aside, or "" if none were.
func setAsideReason(id uint64, dirs []*dataDir) string {
	for _, d := range dirs {
		if slices.ContainsFunc(d.aside, func(set store.QuarantineSet) bool { return uint64(set.Queue) == id }) {
			return fmt.Sprintf("messages that it went on without are set aside in %s; %s", d.path, salvageCure)
		}
	}
	return ""
}

// setAsideNotes returns a note for each directory with messages that were set aside.
func setAsideNotes(dirs []*dataDir) (notes []string) {
	for _, d := range dirs {
		left := 0
		for _, set := range d.aside {
			left += set.Messages - set.Published
		}
		if d.asideFault != nil {
			notes = append(notes, fmt.Sprintf("this backup leaves out what is set aside in %s, which cannot be read: %v",
				d.path, d.asideFault))
		} else if left > 0 {
			notes = append(notes, fmt.Sprintf("this backup leaves out the messages that are set aside in %s (%d); %s",
				d.path, left, salvageCure))
		}
	}
	return notes
}

// earlierLossNotes returns a note if the backup has queues that count as complete, although the cluster had lost some of their messages
// earlier.
func earlierLossNotes(b *archive.Backup) []string {
	var lossy []archive.Name
	for _, q := range b.Queues {
		named := func(m archive.MissingQueue) bool { return m.Name == q.Name }
		if (q.Lost > 0 || q.LossEpoch > 0) && !slices.ContainsFunc(b.Missing, named) {
			lossy = append(lossy, q.Name)
		}
	}
	if len(lossy) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the cluster had lost messages before, which only an older backup can have: of %s, and of %d other queues",
		lossy[0], len(lossy)-1)}
}
