package offsite

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"maps"
	"slices"
	"sync"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
)

// VerifyResult is the result of Verify.
type VerifyResult struct {
	// Objects and Bytes count what was downloaded.
	Objects int
	Bytes   int64
	// Damaged has the errors of the objects that a backup needs and that are missing or damaged, by the backup's ID.
	Damaged map[string][]error
	// SingleManifest are the backups that have only one of their two manifests.
	SingleManifest []string
}

// Verify downloads every object of every backup in the prefix, and compares it with the sum that was uploaded with it.
// progress, if not nil, is called with the MiB done and in total.
func Verify(ctx context.Context, in *Inventory, progress func(done, total uint64)) (*VerifyResult, error) {
	if err := in.RequireBackups(); err != nil {
		return nil, err
	}
	r, m := &VerifyResult{Damaged: map[string][]error{}}, newMeter(backup.Meter{Progress: progress})
	users := map[string][]string{} // the backups that need an object
	for _, id := range in.IDs {
		if damage := in.Damage(id); len(damage) > 0 {
			r.Damaged[id] = damage
		}
		manifests := in.manifestObjects(id)
		if len(manifests) < len(archive.ManifestFiles(id)) {
			r.SingleManifest = append(r.SingleManifest, id)
		}
		for _, object := range append(manifests, in.plausibleObjects(id)...) {
			users[object] = append(users[object], id)
		}
	}
	for object := range users {
		r.Objects, r.Bytes = r.Objects+1, r.Bytes+in.sizes[object]
	}
	m.advance(0, r.Bytes)
	var mu sync.Mutex
	return r, inParallel(ctx, slices.Sorted(maps.Keys(users)), func(ctx context.Context, object string) error {
		err := in.bucket.get(ctx, object, m, func(body io.Reader, sum string) error { return in.bucket.checkSum(object, body, sum) })
		m.advance(in.sizes[object], 0)
		if !isDamage(err) {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, id := range users[object] {
			r.Damaged[id] = append(r.Damaged[id], err)
		}
		return nil
	})
}

// plausibleObjects returns a backup's file list and data objects, without those that Damage reports.
func (in *Inventory) plausibleObjects(id string) []string {
	list := in.Lists[id]
	if list == nil {
		return nil
	}
	objects := []string{listObject(id)}
	for file, f := range list.Data {
		if object := list.recipients.object(file); in.require(object, list.recipients.objectSize(f.Size)) == nil {
			objects = append(objects, object)
		}
	}
	return objects
}

// checkSum reads an object, and compares it with the sum from its header.
func (b *Bucket) checkSum(object string, body io.Reader, want string) error {
	if want == "" {
		return b.damage(object, "it lacks its checksum, so another tool has uploaded or copied it without the header %s", sumHeader)
	}
	sum := sha256.New()
	if _, err := io.Copy(sum, body); err != nil {
		return err
	}
	if hex.EncodeToString(sum.Sum(nil)) != want {
		return b.damage(object, "the checksum does not match")
	}
	return nil
}
