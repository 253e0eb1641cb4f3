package backup

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
	"warren/dataplane/info"
	"warren/metadata/state"
)

// Who can log in after a restore, and what the user that a new cluster begins with may do.

// planRights names the rights that the restore changes, before it does: a repeat would find nothing to name. all are the
// objects of the backup.
func (r *restoration) planRights(all, present, absent []catalog.Object) {
	b, own := r.out.Backup, r.cluster.info
	related := b.Cluster == own.ID || slices.Contains(own.Predecessors, b.Cluster)
	for _, grant := range catalog.Grants(absent, present, related, r.out.Resumed) {
		r.tell("%s", grant)
	}
	if !own.Sites {
		for _, sentence := range catalog.Unguarded(absent) {
			r.tell("%s", sentence)
		}
	}
	whole := len(r.VHosts) == 0 && len(b.VHosts) == 0
	if whole && !r.rehearsal {
		r.out.Notes = append(r.out.Notes, catalog.Strangers(r.wanted, present)...)
	}
	if !r.rehearsal {
		r.out.Notes = append(r.out.Notes, catalog.WiderRights(all, r.wanted, present)...)
	}
	surplus, known := catalog.SurplusPermission(all, r.wanted, present, whole)
	surplus = surplus && r.Queue == ""
	r.revokes = surplus && known && b.Cluster != own.ID
	if r.revokes && !r.rehearsal {
		r.tell("guest has no permissions in vhost '/' in the backup, so it loses those that this cluster began with")
	}
	switch {
	case r.rehearsal:
	case whole && catalog.KeepsDefaultUser(r.wanted, present):
		r.note("this cluster has the user guest with its default password, and the backup has no such user; " +
			"rabbitmqctl delete_user guest removes it")
	case !whole && r.Queue == "" && catalog.KeepsDefaultUser(r.wanted, present) && !catalog.HasDefaultAdministrator(all):
		r.note("this cluster has the user guest with its default password, and the backup has no such administrator; " +
			"it stays as it is, since the restored virtual hosts give it no permission; rabbitmqctl change_password or delete_user ends that")
	case surplus && !r.revokes:
		r.note("guest has all permissions in vhost '/' here, and none in the backup; " +
			"rabbitmqctl clear_permissions guest removes them")
	}
}

// noteGuards is planRights for a restore into one queue that exists, which creates nothing.
func (r *restoration) noteGuards(ctx context.Context) error {
	if !state.IsBuffer(r.Queue) || r.rehearsal {
		return nil
	}
	all, _, err := catalogOf(r.out.Backup)
	if err != nil {
		return err
	}
	wanted, err := catalog.OfQueue(all, r.VHosts[0], r.Queue, r.ToQueue, true)
	if err != nil {
		return err
	}
	present, err := presentObjects(ctx, r.cluster, r.out.Backup)
	r.out.Notes = append(r.out.Notes, catalog.WiderRights(all, wanted, present)...)
	return err
}

// leaveOutSuperseded keeps the restore from widening what a shovel or link passes on.
func (r *restoration) leaveOutSuperseded(present []catalog.Object) {
	superseded := catalog.Superseded(r.wanted, present, r.out.Resumed)
	for _, o := range superseded {
		r.note("%s is left out: the queue's shovel or link has other bindings here", catalog.Describe(o))
	}
	r.wanted = catalog.Without(slices.Clone(r.wanted), superseded)
}

// revoke takes away the default permission that the backup does not have. It comes before the first message.
func (r *restoration) revoke(ctx context.Context) error {
	if !r.revokes {
		return nil
	}
	err := r.cluster.anywhere(ctx, func(ctx context.Context, n admin.Node) error {
		return admin.ClearPermissions.Do(ctx, n, info.Permission{User: "guest", VHost: "/"})
	})
	if err != nil {
		return fmt.Errorf("clear the permissions of guest in vhost '/': %w", err)
	}
	return nil
}
