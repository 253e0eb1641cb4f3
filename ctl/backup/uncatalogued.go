package backup

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/ctl/definitions"
)

// This file supports the backups of releases before 0.3, which have their definitions only as JSON, and no catalog (see package catalog).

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

// presentObjects returns the cluster's objects in a form that can be compared with those of b. If b has only JSON, which loses the types of
// arguments, the cluster's objects go through JSON too. Otherwise a binding would seem to be missing, and be created a second time.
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
	if k.out.Backup.Catalog == nil && slices.ContainsFunc(present, catalog.IsTransfer) { // a shovel or an upstream
		if present, err = exportCatalog(ctx, k.cluster); err != nil {
			return err
		}
	}
	k.twins = catalog.PairTransfers(k.objects.wanted, present)
	return nil
}
