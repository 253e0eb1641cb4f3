package backup

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// This file tells the operator how a restore changes access rights. It leaves out the rights that were removed since the backup, and removes
// those of the default user guest where the backup does not have them.

// leaveOutRemovedRights keeps a restore from giving access back that an operator has taken away since the backup. A cluster keeps no record
// of such removals, but a related cluster once had all of the backup's users and rights, so those that it lacks were removed.
func (s *objectSet) leaveOutRemovedRights(ctx context.Context, present []catalog.Object) error {
	if s.RestoreRights || s.Queue != "" || !s.isRelated() {
		return nil
	}
	var atDeletion []catalog.Object
	if len(catalog.MissingVHosts(s.wanted, present)) > 0 {
		err := s.cluster.onAnyNode(ctx, func(ctx context.Context, n admin.Node) (err error) {
			atDeletion, err = admin.BackupDeletedRights.All(ctx, n, admin.None{})
			if admin.CodeOf(err) == admin.CodeUnsupported { // the rights are unknown, and so are left out
				return nil
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("list the permissions of deleted virtual hosts: %w", err)
		}
	}
	var removed []catalog.Object
	s.wanted, removed = catalog.WithoutRemovedRights(s.wanted, present, atDeletion)
	for _, o := range removed {
		s.tellOperator("the restore leaves out the %s, which this cluster has removed since the backup", catalog.Describe(o))
	}
	if len(removed) > 0 {
		s.note("users and rights that were removed since the backup are left out (%d); add_user and set_permissions give access again, "+
			"and so does a restore with --restore-rights", len(removed))
	}
	return nil
}

// planRights reports the rights that the restore will change, and decides whether guest is deleted or loses its permission. It reports
// beforehand, because a repeated restore would find no difference to report. all are the objects of the backup, present those of the
// cluster, and absent those that the restore will create.
func (s *objectSet) planRights(all, present, absent []catalog.Object) {
	b, own := s.out.Backup, s.cluster.info
	for _, grant := range catalog.GrantWarnings(absent, present, s.isRelated(), s.out.Resumed) {
		s.tellOperator("%s", grant)
	}
	// ExtraUserWarnings names the cluster's users that the restore does not bring.
	whole := s.isWhole()
	if whole && !s.rehearsal {
		s.out.Notes = append(s.out.Notes, catalog.ExtraUserWarnings(s.wanted, present)...)
	}
	if !s.rehearsal {
		s.out.Notes = append(s.out.Notes, catalog.WiderRightsWarnings(all, s.wanted, present)...)
	}
	// surplus means that guest has a new cluster's default permission in "/" although the restore does not want it, and known that the
	// backup has the user guest. The permission is revoked only in another cluster than the backup's own, and not by the restore of a
	// single queue.
	surplus, known := catalog.HasExtraGuestPermission(all, s.wanted, present, whole)
	surplus = surplus && s.Queue == ""
	s.revokesGuest = surplus && known && b.Cluster != own.ID
	if s.revokesGuest && !s.rehearsal {
		s.tellOperator("guest has no permissions in vhost '/' in the backup, so it loses those that this cluster began with")
	}
	// Keep guest in the backup's own cluster, where somebody must have added that user since the backup.
	s.deletesGuest = whole && b.Cluster != own.ID && catalog.KeepsDefaultUser(s.wanted, present) && catalog.HasDefaultAdministrator(present)
	switch {
	case s.rehearsal:
	case s.deletesGuest:
		s.tellOperator("the backup has no user guest, so the guest that this cluster began with is deleted")
	case whole && catalog.KeepsDefaultUser(s.wanted, present):
		s.note("this cluster has the user guest with its default password, and the backup has no such user; " +
			"rabbitmqctl delete_user guest removes it")
	case !whole && s.Queue == "" && catalog.KeepsDefaultUser(s.wanted, present) &&
		!catalog.HasDefaultAdministrator(all):
		s.note("this cluster has the user guest with its default password, and the backup has no such administrator; " +
			"it stays as it is, since the restored virtual hosts give it no permission; rabbitmqctl change_password or delete_user ends that")
	case surplus && !s.revokesGuest:
		s.note("guest has all permissions in vhost '/' here, and none in the backup; " +
			"rabbitmqctl clear_permissions guest removes them")
	}
}

// noteWiderRights replaces planRights in a restore into one existing queue, which creates no objects. It warns if the queue is the buffer of a
// shovel or link, and users have wider rights than in the backup.
func (s *objectSet) noteWiderRights(ctx context.Context) error {
	if !state.IsBuffer(s.Queue) || s.rehearsal {
		return nil
	}
	all, _, err := catalogOf(s.out.Backup)
	if err != nil {
		return err
	}
	wanted, err := catalog.OfQueue(all, s.VHosts[0], s.Queue, s.ToQueue, true) // true: the cluster has the virtual host
	if err != nil {
		return err
	}
	present, err := presentObjects(ctx, s.cluster, s.out.Backup)
	s.out.Notes = append(s.out.Notes, catalog.WiderRightsWarnings(all, wanted, present)...)
	return err
}

// leaveOutSuperseded leaves out the backup's bindings of a shovel's or link's queue that has other bindings in the cluster. Restoring them
// would widen what the shovel or link passes on.
func (s *objectSet) leaveOutSuperseded(present []catalog.Object) {
	superseded := catalog.SupersededBindings(s.wanted, present, s.out.Resumed)
	for _, o := range superseded {
		s.note("%s is left out: the queue's shovel or link has other bindings here", catalog.Describe(o))
	}
	s.wanted = catalog.Without(slices.Clone(s.wanted), superseded)
}

// revokeGuest removes the default user or permission that the backup does not have. It runs before the first message is restored.
func (s *objectSet) revokeGuest(ctx context.Context) error {
	if s.deletesGuest {
		return s.deleteGuest(ctx)
	}
	if !s.revokesGuest {
		return nil
	}
	err := s.cluster.onAnyNode(ctx, func(ctx context.Context, n admin.Node) error {
		return admin.ClearPermissions.Do(ctx, n, info.Permission{User: "guest", VHost: "/"})
	})
	if err != nil {
		return fmt.Errorf("clear the permissions of guest in vhost '/': %w", err)
	}
	return nil
}

func (s *objectSet) deleteGuest(ctx context.Context) error {
	err := s.cluster.onAnyNode(ctx, func(ctx context.Context, n admin.Node) error {
		err := admin.DeleteUser.Do(ctx, n, admin.ObjectName{Name: "guest"})
		if admin.CodeOf(err) == admin.CodeNoSuchUser { // an earlier attempt has succeeded
			return nil
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("delete the user guest, whom the backup lacks: %w", err)
	}
	return nil
}
