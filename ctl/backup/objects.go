package backup

import (
	"cmp"
	"context"
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/backup/catalog"
)

// objectSet holds the objects (definitions) that a restore brings, compares them with the cluster's, and creates them there.
type objectSet struct {
	*attempt
	// wanted are the backup's objects that were selected. early and late are the wanted ones that the cluster lacks. Late objects, such as
	// shovels, publish to queues, and so are created only after the queues are filled.
	wanted, early, late []catalog.Object
	// present are the cluster's objects as they were last seen, and the late ones once they are created.
	present []catalog.Object
	// created are the objects that must still be there at the end.
	created []catalog.Object
	// routes are the wanted objects, and those of the other virtual hosts to which their shovels lead.
	routes []catalog.Object
	// revokesGuest is true if the user guest is to lose the permission that a new cluster gives it.
	revokesGuest bool
	// deletesGuest is true if the user guest that a new cluster begins with is to be deleted, because the backup has no such user.
	deletesGuest bool
}

// askToDefine has the cluster create objects, or with dryRun only check them. With survey, the answer also has the limits
// that the queues then have.
func (s *objectSet) askToDefine(
	ctx context.Context, objects []catalog.Object, dryRun, survey bool,
) (admin.BackupDefineResult, error) {
	return s.send(ctx, objects, s.definitions(dryRun, survey))
}

// definitions is a request to define objects with the restore's options, still without the objects. The objects of another cluster's backup
// replace those that are still a new cluster's defaults (OverDefaults).
func (s *objectSet) definitions(dryRun, survey bool) admin.BackupDefinitions {
	return admin.BackupDefinitions{
		DryRun: dryRun, MapNodes: s.MapNodes, Survey: survey, VHosts: s.VHosts, Queue: cmp.Or(s.ToQueue, s.Queue),
		OverDefaults: s.out.Backup.Cluster != s.cluster.info.ID,
	}
}

// send packs objects into a request to define them, and has any node answer it.
func (s *objectSet) send(
	ctx context.Context, objects []catalog.Object, request admin.BackupDefinitions,
) (defined admin.BackupDefineResult, err error) {
	if request.Packed, err = catalog.Pack(objects); err != nil {
		return defined, err
	}
	err = s.cluster.onAnyNode(ctx, func(ctx context.Context, n admin.Node) (err error) {
		defined, err = admin.BackupDefine.Ask(ctx, n, request)
		return err
	})
	if err != nil {
		return defined, fmt.Errorf("create the definitions: %w", err)
	}
	return defined, nil
}

// noteDifferences reports the wanted objects that differ in the cluster, and the --map-node options that match no policy. With foreign, an
// object that is still a new cluster's default does not count as differing.
func (s *objectSet) noteDifferences(present []catalog.Object, foreign bool) error {
	mapped, unused, err := catalog.WithNodes(s.wanted, s.MapNodes)
	if err != nil {
		return err
	}
	for _, old := range unused {
		s.tellOperator("--map-node has no effect for %s: no policy that is restored names that node", old)
	}
	_, differing := catalog.Compare(mapped, present, foreign)
	for _, o := range differing {
		s.note("%s differs from the backup, and stays as it is", catalog.Describe(o))
	}
	return nil
}
