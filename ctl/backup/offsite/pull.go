package offsite

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"

	"filippo.io/age"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
)

// maxManifestBytes limits the memory for a manifest that is downloaded.
const maxManifestBytes = 1 << 30

// ErrIdentity means that the secret key for an encrypted backup was not given.
var ErrIdentity = errors.New("name the file with the matching secret key in --identity")

// PullOptions say what Pull downloads.
type PullOptions struct {
	ID         string // empty: all backups
	Identities Identities
	backup.Meter
}

// PullResult is the result of Pull.
type PullResult struct {
	// IDs are the backups that the directory has got or already had, newest first.
	IDs []string
	// Files and Bytes count the data files that were downloaded.
	Files int
	Bytes int64
	// Damaged has an error for each object that is missing or damaged. A backup is taken without such data files, so that a restore
	// can bring back its other messages.
	Damaged []error
	// Encrypted says whether a backup had to be decrypted.
	Encrypted bool
}

// pullJob is the state of one call of Pull.
type pullJob struct {
	*Inventory
	identities Identities
	dir        *archive.Dir
	meter      *meter
	tried      map[string]bool // the data files of the backups so far

	mu     sync.Mutex
	result PullResult
}

// Pull downloads what a directory lacks of the backups in the prefix, the newest first, and replaces the directory's damaged files. The
// directory must be open for writing. A backup appears in the directory only after its data files. Pull goes by the manifests and the
// files' own checksums, so it needs neither file lists nor the objects' sums.
func Pull(ctx context.Context, in *Inventory, dir *archive.Dir, o PullOptions) (*PullResult, error) {
	if err := errors.Join(dir.RefuseStandby(), in.RequireBackups()); err != nil {
		return nil, err
	}
	ids := in.IDs
	if o.ID != "" {
		ids = []string{o.ID}
	}
	p := &pullJob{Inventory: in, identities: o.Identities, dir: dir, meter: newMeter(o.Meter), tried: map[string]bool{}}
	for _, id := range slices.Backward(ids) {
		switch err := p.pullBackup(ctx, id); {
		case err == nil:
			p.result.IDs = append(p.result.IDs, id)
			p.result.Encrypted = p.result.Encrypted || strings.HasSuffix(in.manifestObjects(id)[0], ageSuffix)
		case isDamage(err):
			p.result.Damaged = append(p.result.Damaged, err)
		default:
			return nil, err
		}
	}
	return &p.result, nil
}

func (p *pullJob) pullBackup(ctx context.Context, id string) error {
	m, err := p.Manifest(ctx, id, p.identities)
	if err != nil {
		return err
	}
	if own, err := p.dir.ReadManifest(id); err == nil && own.Sum() != m.Sum() {
		return fmt.Errorf("the ID %s in %s %w; pull into an empty directory", id, p.dir.Path(), archive.ErrOtherOrigin)
	}
	blocks := m.BlocksByFile()
	files := slices.DeleteFunc(slices.Sorted(maps.Keys(blocks)), func(file string) bool { return p.tried[file] })
	for _, file := range files {
		object, _ := p.stored(file)
		p.tried[file] = true
		p.meter.advance(0, p.sizes[object])
	}
	err = inParallel(ctx, files, func(ctx context.Context, file string) error { return p.pullData(ctx, file, blocks[file]) })
	if err != nil {
		return err
	}
	return p.dir.AddManifest(m)
}

// pullData downloads a data file unless the directory has it. Damage in the prefix is recorded, and is not an error.
func (p *pullJob) pullData(ctx context.Context, file string, blocks []archive.Block) error {
	object, _ := p.stored(file)
	defer p.meter.advance(p.sizes[object], 0)
	if has, err := p.dir.HasData(file, blocks); err != nil {
		return fmt.Errorf("%w; pull into an empty directory", err)
	} else if has {
		return nil
	}
	err := p.bucket.get(ctx, object, p.meter, func(body io.Reader, _ string) error {
		return p.dir.AddData(file, blocks, func(w io.Writer) error { return p.decode(w, object, body, p.identities) })
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	if damage, ok := errors.AsType[*archive.DamageError](err); ok {
		p.result.Damaged = append(p.result.Damaged, &archive.DamageError{File: p.bucket.url(object), Err: damage.Err})
		return nil
	}
	p.result.Files, p.result.Bytes = p.result.Files+1, p.result.Bytes+p.sizes[object]
	return err
}

// Manifest downloads the first intact copy of a backup's manifest. Errors: ErrNoBackup, ErrIdentity, *archive.DamageError, *StoreError.
func (in *Inventory) Manifest(ctx context.Context, id string, identities Identities) (m archive.Manifest, err error) {
	if !slices.Contains(in.IDs, id) {
		return m, fmt.Errorf("%s %w %q", in.bucket, ErrNoBackup, id)
	}
	var wrongKey error
	for _, object := range in.manifestObjects(id) {
		err = in.bucket.get(ctx, object, nil, func(body io.Reader, _ string) (err error) {
			var text bytes.Buffer
			if err = in.decode(&text, object, io.LimitReader(body, maxManifestBytes), identities); err == nil {
				m, err = archive.ParseManifest(id, in.bucket.url(object), text.Bytes())
			}
			return err
		})
		if errors.As(err, new(*age.NoIdentityMatchError)) { // the key is wrong, unless it opens the other copy
			wrongKey = in.needsIdentity(id, "none of the given secret keys fits")
		} else if errors.Is(err, errNoIdentity) {
			return m, in.needsIdentity(id, "no secret key was given")
		} else if !isDamage(err) {
			return m, err
		}
	}
	if wrongKey != nil {
		return m, wrongKey
	}
	return m, err
}

func (in *Inventory) needsIdentity(id, cause string) error {
	to := ""
	if list := in.Lists[id]; list != nil {
		to = " to " + list.recipients.String()
	}
	return fmt.Errorf("backup %s in %s is encrypted%s, and %s; %w", id, in.bucket, to, cause, ErrIdentity)
}

var errNoIdentity = errors.New("it is encrypted")

// decode writes the file that an object holds to w. Error: *archive.DamageError if the object cannot be decrypted.
func (in *Inventory) decode(w io.Writer, object string, body io.Reader, identities Identities) (err error) {
	if strings.HasSuffix(object, ageSuffix) {
		if len(identities) == 0 {
			return in.bucket.damage(object, "%w", errNoIdentity)
		}
		body, err = age.Decrypt(body, identities...)
	}
	if err == nil {
		_, err = io.CopyBuffer(struct{ io.Writer }{w}, body, make([]byte, 256<<10)) // the wrapper makes a file use this buffer
	}
	if err == nil || errors.Is(err, errBrokenOff) || errors.As(err, new(*fs.PathError)) { // a PathError is one of the local disk
		return err
	}
	return in.bucket.damage(object, "%w", err)
}
