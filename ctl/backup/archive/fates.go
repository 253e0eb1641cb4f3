package archive

import (
	"cmp"
	"maps"
	"slices"

	"warren/ctl/admin"
)

// NoteFates records in b what has become of the queues of earlier backups, because Prune asks no cluster. expired are the queues that the
// cluster remembers as expired, and fatesOf asks the cluster about the given queues. What the cluster has forgotten is taken from earlier
// backups. Only queues that are still in a backup are recorded, so the lists do not grow with the years.
func (d *Dir) NoteFates(b *Backup, expired []uint64, fatesOf func([]*Queue) []admin.QueueFate) error {
	ids, err := d.IDs()
	expired = slices.Clone(expired)
	stored, earlier := map[uint64]*Queue{}, Fates{}
	for _, id := range slices.Backward(ids) {
		old, _, err := d.Load(id)
		if err != nil || old.Cluster != b.Cluster { // Prune reports an unreadable backup
			continue
		}
		expired = append(expired, old.Expired...)
		earlier.add(old.Fates)
		for _, q := range old.Queues {
			if stored[q.ID] == nil {
				stored[q.ID] = &Queue{Name: q.Name, ID: q.ID, Term: q.Term}
			}
		}
	}
	gone := maps.Clone(stored)
	for _, q := range b.Queues { // a queue can be back after an undeletion, or after a start from older disks
		delete(gone, q.ID)
		earlier[q.ID] = admin.QueueFate{ID: q.ID, ErasedUntil: earlier[q.ID].ErasedUntil}
		if q.PurgedAt == 0 {
			delete(stored, q.ID)
		}
	}
	expired = slices.DeleteFunc(expired, func(id uint64) bool { return gone[id] == nil })
	slices.Sort(expired)
	b.Expired = slices.Compact(expired)

	fates := Fates{}
	if len(stored) > 0 {
		fates.add(fatesOf(slices.Collect(maps.Values(stored))))
	}
	b.Fates = nil
	for _, id := range slices.Sorted(maps.Keys(stored)) {
		fate := mergeFates(fates[id], earlier[id])
		fate.ID = id
		if fate != (admin.QueueFate{ID: id}) {
			b.Fates = append(b.Fates, fate)
		}
	}
	return err
}

// mergeFates completes the cluster's present answer about a queue with an earlier one.
func mergeFates(now, earlier admin.QueueFate) admin.QueueFate {
	merged := earlier
	if now.DeletedAt != 0 {
		merged = now
	}
	merged.Destroyed, merged.Lost = cmp.Or(now.Destroyed, earlier.Destroyed), cmp.Or(now.Lost, earlier.Lost)
	merged.ErasedUntil = max(now.ErasedUntil, earlier.ErasedUntil)
	return merged
}

// Identify names queues of backups for a request to their cluster.
func Identify(queues []*Queue) (named []admin.BackedUpQueue) {
	for _, q := range queues {
		named = append(named, admin.BackedUpQueue{ID: q.ID, VHost: q.VHost, Name: q.Name.Name})
	}
	return named
}
