package backup

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/ctl/definitions"
	"warren/metadata/state"
)

// What nodes before version 0.3, and the backups that they have made, need. Those have no catalog.

// checkVersion refuses a cluster whose nodes cannot restore messages, or cannot count them.
func checkVersion(c admin.BackupClusterInfo) error {
	switch {
	case !c.Restores:
		return admin.Errorf(admin.CodeRefused,
			"a restore needs the feature flag %s: upgrade all nodes, and run rabbitmqctl enable_feature_flag all",
			state.FeatureBackup)
	case !c.Counts:
		return admin.Errorf(admin.CodeRefused, "some nodes are older than version 0.3, and cannot count restored "+
			"messages: finish the upgrade. If you cannot wait, run warren backup restore of their version, which "+
			"reads this backup, too, but loses the positions of shovels and the protection of queues (docs/reference/older-releases.md)")
	}
	return nil
}

// exportCatalog asks each node at most once: during an upgrade, some may not know the request. Error: CodeUnsupported
// if none does.
func exportCatalog(ctx context.Context, c *cluster) (all []catalog.Object, err error) {
	for range c.info.Addresses {
		err = c.anywhere(ctx, func(ctx context.Context, n admin.Node) (err error) {
			all, err = admin.BackupObjects.All(ctx, n, admin.None{})
			return err
		})
		if admin.CodeOf(err) != admin.CodeUnsupported {
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("export the metadata: %w", err)
	}
	return all, nil
}

// catalogOf returns the objects of a backup, and names the definitions of an older one that cannot be read.
func catalogOf(b *archive.Backup) (objects []catalog.Object, lost []string, err error) {
	if b.Catalog != nil {
		objects, err = catalog.Unpack(b.Catalog)
	} else {
		var all []admin.Definition
		if all, err = definitions.Parse(b.Definitions); err == nil {
			objects, lost, err = catalog.FromDefinitions(all, b.ClusterName)
		}
	}
	if err != nil {
		return nil, nil, fmt.Errorf("backup %s: %w", b.ID, err)
	}
	return objects, lost, nil
}

// presentObjects returns the cluster's objects in a form that compares with those of b. JSON has lost the types of
// arguments, so that a binding would otherwise be made a second time.
func presentObjects(ctx context.Context, c *cluster, b *archive.Backup) ([]catalog.Object, error) {
	if b.Catalog != nil {
		return exportCatalog(ctx, c)
	}
	all, err := exportDefinitions(ctx, c)
	if err != nil {
		return nil, err
	}
	objects, _, err := catalog.FromDefinitions(all, c.info.Name)
	return objects, err
}

// findTwins finds the shovels and upstreams that both the backup and the cluster have. For a backup without a catalog it
// lists the cluster's objects again, because the form that compares with JSON lacks sites and positions.
func (k *twinPlanner) findTwins(ctx context.Context) (err error) {
	present := k.objects.present
	if k.out.Backup.Catalog == nil && slices.ContainsFunc(present, catalog.Transfers) {
		if present, err = exportCatalog(ctx, k.cluster); err != nil {
			return err
		}
	}
	k.twins = catalog.Twins(k.objects.wanted, present)
	return nil
}

// catalogIfAny is exportCatalog for a new backup, which does without a catalog if no node has one.
func catalogIfAny(ctx context.Context, c *cluster) (all []catalog.Object, has bool, err error) {
	if all, err = exportCatalog(ctx, c); admin.CodeOf(err) == admin.CodeUnsupported {
		return nil, false, nil
	}
	return all, err == nil, err
}
