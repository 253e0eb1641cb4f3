package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
	"warren/dataplane/info"
)

// Who can log in after a restore, and what the user that a new cluster begins with may do.

// namedUsers is how many users a note names.
const namedUsers = 20

// planRights notes the rights that would differ from what an operator expects. all are the objects of the backup.
func (r *restoration) planRights(all, present, absent []catalog.Object) {
	b := r.out.Backup
	if b.Cluster == r.cluster.info.ID {
		r.noteRevivedUsers(absent)
	}
	surplus, known := catalog.SurplusPermission(all, r.wanted, present)
	surplus = surplus && r.Queue == ""
	r.revokes = surplus && known && b.Cluster != r.cluster.info.ID
	whole := len(r.VHosts) == 0 && len(b.VHosts) == 0
	switch {
	case r.rehearsal:
	case r.revokes:
		r.note("guest has no permissions in vhost '/' in the backup, so it loses those that this cluster began with")
	case whole && catalog.KeepsDefaultUser(r.wanted, present):
		r.note("this cluster has the user guest with its default password, and the backup has no such user; " +
			"rabbitmqctl delete_user guest removes it")
	case surplus:
		r.note("guest has all permissions in vhost '/' here, and none in the backup; " +
			"rabbitmqctl clear_permissions guest removes them")
	}
}

// noteRevivedUsers names the users that somebody has deleted from this cluster since the backup.
func (r *restoration) noteRevivedUsers(absent []catalog.Object) {
	users := slices.DeleteFunc(slices.Clone(absent), func(o catalog.Object) bool { return o.Kind != catalog.User })
	if len(users) == 0 {
		return
	}
	var names []string
	for _, o := range users[:min(len(users), namedUsers)] {
		names = append(names, catalog.Describe(o))
	}
	if more := len(users) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	r.note("users that were deleted since the backup come back with their old passwords: %s", strings.Join(names, ", "))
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
