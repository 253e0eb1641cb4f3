package offsite

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"warren/ctl/backup/archive"
)

const (
	format     = 1
	listSuffix = ".files"
	// maxListBytes is enough for the file list of a backup with half a million data files.
	maxListBytes = 64 << 20
)

// ErrNoBackup means that a prefix lacks the backup that was asked for, or has none at all.
var ErrNoBackup = errors.New("has no backup")

// FileList describes a backup to those who cannot decrypt its manifest.
type FileList struct {
	Format int `json:"format"`
	// Recipients are the sorted public keys to which the backup is encrypted. All backups of a prefix have the same ones.
	Recipients []string `json:"recipients,omitempty"`

	Finished    time.Time `json:"finished"`
	Complete    bool      `json:"complete"`
	ClusterName string    `json:"cluster_name"`
	VHosts      []string  `json:"vhosts,omitempty"` // empty: all
	Queues      int       `json:"queues"`
	Messages    uint64    `json:"messages"`

	// The sizes and sums are those of the files in the directory, before any encryption.
	ManifestSize int64                          `json:"manifest_size"`
	ManifestSum  string                         `json:"manifest_sha256"`
	Data         map[string]archive.Fingerprint `json:"data"` // by path

	recipients Recipients
}

func listObject(id string) string { return "backups/" + id + listSuffix }

// Inventory is what a prefix held when it was listed.
type Inventory struct {
	bucket *Bucket
	sizes  map[string]int64 // by object
	// IDs are the backups that have a manifest, oldest first. Unfinished are those that have only a file list, because their upload or
	// their deletion is running or was interrupted.
	IDs, Unfinished []string
	// Lists are the intact file lists, by ID. damagedLists has the errors of the others.
	Lists        map[string]*FileList
	damagedLists map[string]error
}

// Inventory lists the prefix, and reads all file lists.
func (b *Bucket) Inventory(ctx context.Context) (*Inventory, error) {
	if err := b.findRegion(ctx); err != nil {
		return nil, err
	}
	in := &Inventory{bucket: b, sizes: map[string]int64{}, Lists: map[string]*FileList{}, damagedLists: map[string]error{}}
	for _, folder := range []string{"backups/", "data/"} { // in this order, so that a backup which arrives meanwhile lacks no file
		if err := b.list(ctx, folder, in.sizes); err != nil {
			return nil, err
		}
	}
	var listed []string
	for _, object := range slices.Sorted(maps.Keys(in.sizes)) {
		id, _, _ := strings.Cut(path.Base(object), ".")
		switch {
		case !archive.IsID(id):
		case object == listObject(id):
			listed = append(listed, id)
		case slices.Contains(archive.ManifestFiles(id), strings.TrimSuffix(object, ageSuffix)):
			in.IDs = append(in.IDs, id)
		}
	}
	in.IDs = slices.Compact(in.IDs)
	in.Unfinished = slices.DeleteFunc(slices.Clone(listed), func(id string) bool { return slices.Contains(in.IDs, id) })
	var mu sync.Mutex
	return in, inParallel(ctx, listed, func(ctx context.Context, id string) error {
		list, err := b.readList(ctx, id)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err == nil:
			in.Lists[id] = list
		case isDamage(err):
			in.damagedLists[id] = err
		default:
			return err
		}
		return nil
	})
}

// readList downloads and checks a file list. Errors: *archive.DamageError, archive.ErrFormat, *StoreError.
func (b *Bucket) readList(ctx context.Context, id string) (*FileList, error) {
	object := listObject(id)
	var text []byte
	err := b.get(ctx, object, nil, func(body io.Reader, sum string) (err error) {
		if text, err = io.ReadAll(io.LimitReader(body, maxListBytes)); err != nil || sum == "" { // Verify reports a missing sum
			return err
		}
		return b.checkSum(object, bytes.NewReader(text), sum)
	})
	if err != nil {
		return nil, err
	}
	var list FileList
	err = json.Unmarshal(text, &list)
	switch {
	case list.Format > format:
		return nil, fmt.Errorf("%s: %w", b.url(object), archive.ErrFormat)
	case err != nil || list.Format < 1:
		return nil, b.damage(object, "it is not a file list")
	}
	for file := range list.Data {
		if !archive.IsDataPath(file) {
			return nil, b.damage(object, "it names %q, which is not a data file", file)
		}
	}
	if list.recipients, err = newRecipients(list.Recipients); err != nil {
		return nil, b.damage(object, "%w", err)
	}
	return &list, nil
}

// has reports whether the prefix has an object. Error: *archive.DamageError if the object's size is not the given one.
func (in *Inventory) has(object string, size int64) (bool, error) {
	stored, exists := in.sizes[object]
	if exists && stored != size {
		return false, in.bucket.damage(object, "it has %d bytes instead of %d", stored, size)
	}
	return exists, nil
}

// require is has for an object that must exist.
func (in *Inventory) require(object string, size int64) error {
	exists, err := in.has(object, size)
	if err == nil && !exists {
		return &archive.DamageError{File: in.bucket.url(object), Err: fs.ErrNotExist}
	}
	return err
}

// Damage returns what the listing shows to be wrong with a backup: its file list or its data files are missing or have wrong sizes.
func (in *Inventory) Damage(id string) (damage []error) {
	list := in.Lists[id]
	if err := in.damagedLists[id]; err != nil {
		return []error{err}
	} else if list == nil {
		return []error{in.require(listObject(id), 0)}
	}
	for _, file := range slices.Sorted(maps.Keys(list.Data)) {
		if err := in.require(list.recipients.object(file), list.recipients.objectSize(list.Data[file].Size)); err != nil {
			damage = append(damage, err)
		}
	}
	return damage
}

// stored returns the name of the object that holds a file, whether encrypted or not, and whether there is such an object.
func (in *Inventory) stored(file string) (object string, exists bool) {
	for _, object := range []string{file + ageSuffix, file} {
		if _, exists := in.sizes[object]; exists {
			return object, true
		}
	}
	for _, list := range in.Lists { // all lists have the same recipients
		return list.recipients.object(file), false
	}
	return file, false
}

// manifestObjects returns the existing objects of a backup's manifest.
func (in *Inventory) manifestObjects(id string) (objects []string) {
	for _, file := range archive.ManifestFiles(id) {
		if object, exists := in.stored(file); exists {
			objects = append(objects, object)
		}
	}
	return objects
}

// RequireBackups returns ErrNoBackup if the prefix has no finished backup.
func (in *Inventory) RequireBackups() error {
	switch {
	case len(in.IDs) > 0:
		return nil
	case len(in.Unfinished) > 0:
		return fmt.Errorf("%s %w, because the upload of %s is running or was interrupted; the next push goes on with it",
			in.bucket, ErrNoBackup, slices.Max(in.Unfinished))
	}
	return fmt.Errorf("%s %w; check the prefix", in.bucket, ErrNoBackup)
}
