package backup

import (
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/metadata/state"
)

// This file decides what the restore of one queue does about the queue's definitions, if the cluster has a queue of that name. A worker
// usually declares a deleted queue again at once, but not the bindings that operators have made.

// completes reports whether an existing queue gets the backup's bindings and protection, as a missing queue would. That is so if the queue
// is not the one that was backed up, but has been declared again. The original queue is left alone, because somebody may have removed a
// binding on purpose. So is the queue of a shovel, link or MQTT session, which gets its bindings from its owner.
func (r *restoreJob) completes(existing admin.BackupQueue) bool {
	name := archive.Name{VHost: r.VHosts[0], Name: r.Queue}
	skipped := slices.ContainsFunc(r.queues.all, func(q *destination) bool { return q.skipped })
	if r.ToQueue != "" || skipped || state.IsBuffer(r.Queue) || state.IsSessionQueue(r.Queue) {
		return false
	}
	b := r.out.Backup
	for i := range b.Queues {
		if q := &b.Queues[i]; q.Name == name && q.ID == existing.ID {
			return b.Cluster != r.cluster.info.ID
		}
	}
	return true
}

// noteMissingBindings names the backup's bindings that an existing queue lacks, and that the restore does not create.
func (s *objectSet) noteMissingBindings(ctx context.Context) error {
	if s.ToQueue != "" || state.IsBuffer(s.Queue) || s.rehearsal {
		return nil
	}
	all, _, err := catalogOf(s.out.Backup)
	if err != nil {
		return err
	}
	wanted, err := catalog.OfQueue(all, s.VHosts[0], s.Queue, "", true) // true: the cluster has the virtual host
	wanted = slices.DeleteFunc(wanted, func(o catalog.Object) bool { return o.Kind != catalog.Binding })
	if err != nil || len(wanted) == 0 {
		return err
	}
	present, err := presentObjects(ctx, s.cluster, s.out.Backup)
	if err != nil {
		return err
	}
	for _, o := range catalog.Without(wanted, present) {
		s.tellOperator("the backup's %s is missing, and is not restored, because it may have been removed on purpose; "+
			"bind the queue again if it is needed", catalog.Describe(o))
	}
	return nil
}
