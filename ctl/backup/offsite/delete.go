package offsite

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// This file deletes backups from a prefix. It has no rule of retention, but follows what prune has done in the directory.

// deletePruned deletes the backups that the directory has pruned, and notes the outcome in r. own are the directory's backups. A failure
// does not fail the push, so that credentials without the right to delete work.
func (p *pushJob) deletePruned(ctx context.Context, own []string, r *PushResult) {
	pruned, err := p.dir.Pruned()
	if err != nil {
		r.NotDeleted = err
		return
	}
	var doomed []string
	for _, id := range slices.Sorted(slices.Values(slices.Concat(p.IDs, p.Unfinished))) {
		sum, isPruned := pruned[id]
		switch list := p.Lists[id]; {
		case isPruned && (sum == "" || list == nil || list.ManifestSum == sum):
			doomed = append(doomed, id)
		case slices.Contains(own, id):
		case list == nil && slices.Contains(p.IDs, id):
			r.Unknown = append(r.Unknown, id)
			err = fmt.Errorf("backup %s may need their files, and its file list is missing or damaged", id)
		default:
			r.Unknown = append(r.Unknown, id)
		}
	}
	switch {
	case len(doomed) == 0:
	case len(r.Failed) > 0:
		r.NotDeleted = errors.New("not all backups that replace them are uploaded")
	case err != nil:
		r.NotDeleted = err
	default:
		r.NotDeleted = p.deleteBackups(ctx, doomed)
		if r.NotDeleted == nil {
			r.Deleted = doomed
		}
	}
}

// deleteBackups deletes the backups' manifests, then the data files that no other file list names, and last their file lists. So no backup
// is left without its data, and the next push can finish the work.
func (p *pushJob) deleteBackups(ctx context.Context, ids []string) error {
	var manifests, lists []string
	data := map[string]bool{}
	for _, id := range ids {
		manifests, lists = append(manifests, p.manifestObjects(id)...), append(lists, listObject(id))
		if list := p.Lists[id]; list != nil {
			for file := range list.Data {
				if object, exists := p.stored(file); exists {
					data[object] = true
				}
			}
		}
	}
	for id, list := range p.Lists {
		if !slices.Contains(ids, id) {
			for file := range list.Data {
				delete(data, list.recipients.object(file))
			}
		}
	}
	for _, objects := range [][]string{manifests, slices.Sorted(maps.Keys(data)), lists} {
		if err := inParallel(ctx, objects, p.bucket.delete); err != nil {
			return err
		}
	}
	return nil
}
