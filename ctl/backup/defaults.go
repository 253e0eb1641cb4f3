package backup

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
	"warren/dataplane/base/info"
)

// clearConfigDefaults removes the default user, permissions, policies and limits that a new cluster has from its configuration, where the backup
// defines them. Otherwise an initial password would override a later one, and a policy could drop restored messages. It must run before the
// restore's forecasts, which the nodes make from their metadata.
func (s *objectSet) clearConfigDefaults(ctx context.Context) error {
	// Nothing is removed for the restore of a single queue, for a resumed restore, or in the cluster that the backup was taken from.
	if s.Queue != "" || s.out.Resumed || s.out.Backup.Cluster == s.cluster.info.ID {
		return nil
	}
	defaults, err := defaultsOf(ctx, s.cluster)
	if len(defaults) == 0 || err != nil {
		return err
	}
	all, _, err := catalogOf(s.out.Backup)
	if err != nil {
		return err
	}
	wanted := catalog.OfVHosts(all, s.VHosts)
	for _, o := range slices.Backward(defaults) { // remove a permission before its user
		if !overridesDefault(all, wanted, o) {
			continue
		}
		if s.DryRun {
			s.tellOperator("%s: this default of the configuration would be removed first; the other lines still count it",
				catalog.Describe(o))
			continue
		}
		s.tellOperator("%s: this default of the configuration is removed, so that the backup decides", catalog.Describe(o))
		err := s.cluster.onAnyNode(ctx, func(ctx context.Context, n admin.Node) error { return clearDefault(ctx, n, o, wanted) })
		if err != nil {
			return fmt.Errorf("remove %s: %w", catalog.Describe(o), err)
		}
	}
	return nil
}

// defaultsOf lists the objects that the cluster has only from its configuration.
func defaultsOf(ctx context.Context, c *cluster) (all []catalog.Object, err error) {
	err = c.onAnyNode(ctx, func(ctx context.Context, n admin.Node) (err error) {
		all, err = admin.BackupDefaults.All(ctx, n, admin.None{})
		return err
	})
	return all, err
}

// overridesDefault reports whether the backup takes precedence over the default object o, so that o must be removed. all are the backup's objects,
// and wanted those that are restored. A user whom the backup does not have is kept, with that user's permissions.
func overridesDefault(all, wanted []catalog.Object, o catalog.Object) bool {
	isUser := func(of catalog.Object) bool { return of.Kind == catalog.User && of.Name == o.Name }
	isVHost := func(of catalog.Object) bool { return of.Kind == catalog.VHost && of.VHost == o.VHost }
	if o.Kind == catalog.User {
		return slices.ContainsFunc(wanted, isUser)
	}
	return slices.ContainsFunc(wanted, isVHost) && (o.Kind != catalog.Permission || slices.ContainsFunc(all, isUser))
}

// clearDefault removes one default object. A user is overwritten with the backup's instead.
func clearDefault(ctx context.Context, n admin.Node, o catalog.Object, wanted []catalog.Object) error {
	switch o.Kind {
	case catalog.User: // deleting the user would also delete permissions in virtual hosts that are not restored now
		i := slices.IndexFunc(wanted, func(of catalog.Object) bool { return of.Kind == catalog.User && of.Name == o.Name })
		return admin.BackupPutUser.Do(ctx, n, wanted[i])
	case catalog.Permission:
		return admin.ClearPermissions.Do(ctx, n, info.Permission{User: o.Name, VHost: o.VHost})
	case catalog.OperatorPolicy:
		return admin.ClearOperatorPolicy.Do(ctx, n, admin.ObjectName{VHost: o.VHost, Name: o.Name})
	case catalog.VHostLimits:
		return admin.SetVHostLimits.Do(ctx, n, admin.Limits{Owner: o.VHost})
	}
	return admin.Errorf(admin.CodeRefused, "this tool is older than the node; use the node's version")
}
