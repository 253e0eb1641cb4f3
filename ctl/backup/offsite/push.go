package offsite

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
)

const (
	// An upload needs its object's sums before the first byte, so an encrypted object is built in memory. There are that many buffers of up
	// to bufferBytes, which is enough for an ordinary data file. Of the larger objects, only one is in memory at a time.
	buffers     = 3
	bufferBytes = 68 << 20
)

// ErrPrefix means that a prefix holds something with which a push must not mix its backups.
var ErrPrefix = errors.New("push to another prefix")

// PushOptions say how Push uploads.
type PushOptions struct {
	Recipients Recipients
	backup.Meter
	// OnFirstClearPush is called before the first upload to an empty prefix, if there are no Recipients.
	OnFirstClearPush func()
}

// PushResult is the result of Push.
type PushResult struct {
	// Backups is how many of the directory's backups the prefix has in full.
	Backups int
	// Objects and Bytes count what was uploaded.
	Objects, Bytes int64
	// Failed has the reason for each backup that is not in the prefix in full because of damage or a conflict, by ID.
	Failed map[string]error
	// Deleted are the pruned backups that were deleted from the prefix. NotDeleted is the reason why further ones remain.
	Deleted    []string
	NotDeleted error
	// Unknown are the backups in the prefix that the directory neither has nor has pruned.
	Unknown []string
}

// pushJob is the state of one call of Push.
type pushJob struct {
	PushOptions
	*Inventory
	dir            *archive.Dir
	meter          *meter
	objects, bytes atomic.Int64
	freeBuffers    chan []byte
	oversized      sync.Mutex // held while an object above bufferBytes is in memory
}

// Push uploads what the prefix lacks of the directory's backups, the newest first. It then deletes the backups that were pruned from the
// directory. Wherever Push stops, each backup that has a manifest in the prefix has all its files there.
func Push(ctx context.Context, dir *archive.Dir, b *Bucket, o PushOptions) (*PushResult, error) {
	if err := dir.RefuseStandby(); err != nil {
		return nil, err
	}
	ids, err := dir.IDs()
	if err != nil {
		return nil, err
	}
	if len(ids) == 0 {
		return nil, fmt.Errorf("%s %w, so nothing was uploaded or deleted", dir.Path(), ErrNoBackup)
	}
	p := &pushJob{PushOptions: o, dir: dir, meter: newMeter(o.Meter), freeBuffers: make(chan []byte, buffers)}
	for range buffers {
		p.freeBuffers <- nil
	}
	if p.Inventory, err = b.Inventory(ctx); err != nil {
		return nil, err
	}
	if err := p.checkPrefix(); err != nil {
		return nil, err
	}
	if len(p.Lists) == 0 && !o.Recipients.encrypts() && o.OnFirstClearPush != nil {
		o.OnFirstClearPush()
	}
	r := &PushResult{Failed: map[string]error{}}
	for _, id := range slices.Backward(ids) {
		switch err := p.pushBackup(ctx, id); {
		case err == nil:
			r.Backups++
		case isDamage(err) || errors.Is(err, archive.ErrOtherOrigin):
			r.Failed[id] = err
		default:
			return nil, err
		}
	}
	r.Objects, r.Bytes = p.objects.Load(), p.bytes.Load()
	p.deletePruned(ctx, ids, r)
	return r, ctx.Err()
}

// checkPrefix refuses a prefix that has other recipients, or objects that no push has put there.
func (p *pushJob) checkPrefix() error {
	if len(p.sizes) > 0 && len(p.Lists)+len(p.damagedLists) == 0 {
		return fmt.Errorf("%s has objects that warren backup push did not upload, such as %q; %w",
			p.bucket, slices.Min(slices.Collect(maps.Keys(p.sizes))), ErrPrefix)
	}
	for _, list := range p.Lists {
		switch {
		case slices.Equal(list.recipients.names, p.Recipients.names):
		case list.recipients.encrypts():
			return fmt.Errorf("the backups in %s are encrypted to %s, and backups share files; give exactly these keys to --encrypt-to, or %w",
				p.bucket, list.recipients, ErrPrefix)
		default:
			return fmt.Errorf("the backups in %s are not encrypted, and backups share files; to encrypt, %w", p.bucket, ErrPrefix)
		}
	}
	return nil
}

// pushBackup uploads what is missing of a backup: first its file list, then its data files, and last its manifests.
func (p *pushJob) pushBackup(ctx context.Context, id string) error {
	m, err := p.dir.ReadManifest(id)
	if err != nil {
		return err
	}
	blocks := m.BlocksByFile()
	list, err := p.ensureList(ctx, m, slices.Sorted(maps.Keys(blocks)))
	if err != nil {
		return err
	}
	data := map[string]int64{}
	for file := range blocks {
		data[file] = list.Data[file].Size
	}
	err = p.uploadMissing(ctx, data, func(ctx context.Context, file string) error {
		f, err := p.dir.OpenData(file, blocks[file])
		if err != nil {
			return err
		}
		defer f.Close()
		return p.upload(ctx, file, f, data[file])
	})
	if err != nil {
		return err
	}
	manifests := map[string]int64{}
	for _, file := range archive.ManifestFiles(id) {
		manifests[file] = list.ManifestSize
	}
	return p.uploadMissing(ctx, manifests, func(ctx context.Context, file string) error {
		return p.upload(ctx, file, bytes.NewReader(m.Text), list.ManifestSize)
	})
}

// ensureList returns the backup's file list in the prefix, and uploads the list if it is missing.
func (p *pushJob) ensureList(ctx context.Context, m archive.Manifest, files []string) (*FileList, error) {
	if err := p.damagedLists[m.ID]; err != nil {
		return nil, withRepair(err)
	}
	if p.Lists[m.ID] == nil {
		list, err := p.newList(m, files)
		if err != nil {
			return nil, err
		}
		text, err := json.Marshal(list)
		if err != nil {
			return nil, err
		}
		err = p.put(ctx, listObject(m.ID), bytes.NewReader(text), int64(len(text)))
		if errors.Is(err, errExists) { // the answer to an earlier attempt was lost, or another push was faster
			list, err = p.bucket.readList(ctx, m.ID)
		}
		if err != nil {
			return nil, err
		}
		p.Lists[m.ID] = list
		if err := p.checkPrefix(); err != nil {
			return nil, err
		}
	}
	if p.Lists[m.ID].ManifestSum != m.Sum() {
		return nil, p.otherOrigin(listObject(m.ID))
	}
	return p.Lists[m.ID], nil
}

// newList describes a backup. It refuses a data file whose name another file has in the prefix.
func (p *pushJob) newList(m archive.Manifest, files []string) (*FileList, error) {
	list := &FileList{
		Format: format, Recipients: p.Recipients.names, recipients: p.Recipients,
		Finished: m.Finished, Complete: m.Complete(), ClusterName: m.ClusterName, VHosts: m.VHosts, Queues: len(m.Queues), Messages: m.Messages(),
		ManifestSize: int64(len(m.Text)), ManifestSum: m.Sum(), Data: map[string]archive.Fingerprint{},
	}
	for _, file := range files {
		own, err := p.dir.Fingerprint(file)
		if err != nil {
			return nil, err
		}
		for _, other := range p.Lists {
			if theirs, named := other.Data[file]; named && theirs != own {
				return nil, p.otherOrigin(p.Recipients.object(file))
			}
		}
		list.Data[file] = own
	}
	return list, nil
}

func (p *pushJob) otherOrigin(object string) error {
	return fmt.Errorf("%s %w; give each directory a prefix of its own", p.bucket.url(object), archive.ErrOtherOrigin)
}

func withRepair(damage error) error {
	return fmt.Errorf("%w; delete that object, and push again", damage)
}

// uploadMissing calls upload for the files that the prefix lacks. sizes has the files' sizes, by path.
func (p *pushJob) uploadMissing(ctx context.Context, sizes map[string]int64, upload func(context.Context, string) error) error {
	var missing []string
	for _, file := range slices.Sorted(maps.Keys(sizes)) {
		exists, err := p.has(p.Recipients.object(file), p.Recipients.objectSize(sizes[file]))
		if err != nil {
			return withRepair(err)
		}
		if !exists {
			missing = append(missing, file)
			p.meter.advance(0, sizes[file])
		}
	}
	var mu sync.Mutex
	return inParallel(ctx, missing, func(ctx context.Context, file string) error {
		// An object that has appeared since the listing is this file, because the file list has reserved its name.
		if err := upload(ctx, file); err != nil && !errors.Is(err, errExists) {
			return err
		}
		p.meter.advance(sizes[file], 0)
		mu.Lock()
		defer mu.Unlock()
		p.sizes[p.Recipients.object(file)] = p.Recipients.objectSize(sizes[file])
		return nil
	})
}

// upload stores a file, and encrypts it if there are recipients.
func (p *pushJob) upload(ctx context.Context, file string, contents io.ReadSeeker, size int64) error {
	if !p.Recipients.encrypts() {
		return p.put(ctx, file, contents, size)
	}
	size = p.Recipients.objectSize(size)
	buffer, release := p.takeBuffer(size)
	defer release()
	if err := ctx.Err(); err != nil {
		return err
	}
	encrypted, err := p.Recipients.encrypt(buffer, contents)
	if err != nil {
		return fmt.Errorf("encrypt %s: %w", file, err)
	}
	return p.put(ctx, p.Recipients.object(file), bytes.NewReader(encrypted), size)
}

// takeBuffer waits until an object of that size may be in memory, and returns an empty buffer with room for it.
func (p *pushJob) takeBuffer(size int64) (buffer []byte, release func()) {
	if size > bufferBytes {
		p.oversized.Lock()
		return make([]byte, 0, size), p.oversized.Unlock
	}
	buffer = <-p.freeBuffers
	if int64(cap(buffer)) < size {
		buffer = make([]byte, 0, min(2*size, bufferBytes))
	}
	return buffer, func() { p.freeBuffers <- buffer }
}

func (p *pushJob) put(ctx context.Context, object string, body io.ReadSeeker, size int64) error {
	err := p.bucket.put(ctx, object, body, p.meter)
	if err == nil {
		p.objects.Add(1)
		p.bytes.Add(size)
	}
	return err
}
