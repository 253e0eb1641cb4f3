package backup

import (
	"context"
	"slices"

	"warren/ctl/backup/catalog"
)

// The objects that a restore has created must still exist when it ends. A queue with x-expires has no consumers during a long restore, and
// would delete itself with its restored messages. The restore's record therefore lists "keeps", queues that the nodes must not let expire,
// and the restore checks all its objects once more at the end.

// planKeeps lists the selected queues that can expire as keeps of the record. A resumed restore also treats all objects of the backup that
// the cluster has already as created by itself.
func (r *restoreJob) planKeeps() {
	expiring := catalog.ExpiringQueues(r.objects.wanted, r.objects.present)
	r.run.keeps = holdsOn(expiring, func(q catalog.Object) (string, string) { return q.VHost, q.Name })
	if r.out.Resumed { // the earlier attempt may have created any of these objects
		absent := catalog.Without(slices.Clone(r.objects.wanted), r.objects.present)
		r.objects.created = catalog.Without(slices.Clone(r.objects.wanted), absent)
	}
}

// noteCreated adds the objects to those that must be there at the end. refused describes those that were left out.
func (s *objectSet) noteCreated(objects []catalog.Object, refused []string) {
	isRefused := map[string]bool{}
	for _, subject := range refused {
		isRefused[subject] = true
	}
	for _, o := range objects {
		if len(refused) == 0 || !isRefused[catalog.Describe(o)] {
			s.created = append(s.created, o)
		}
	}
}

// findVanished names the objects that the restore has created, and that the cluster does not have any more.
func (s *objectSet) findVanished(ctx context.Context) (gone []string, _ error) {
	if s.rehearsal || len(s.created) == 0 { // a rehearsal compares everything
		return nil, nil
	}
	present, err := presentObjects(ctx, s.cluster, s.out.Backup)
	if err != nil {
		return nil, err
	}
	for _, o := range catalog.Without(slices.Clone(s.created), present) {
		if !catalog.IsRemovedByTransfer(o) { // a running shovel or federation link removes some objects as part of its work
			gone = append(gone, catalog.Describe(o)+" was restored and has gone again: somebody has deleted it, or it "+
				"was auto-delete or transient, or belonged to something that was")
		}
	}
	return gone, nil
}
