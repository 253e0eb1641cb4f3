package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
)

// VerifyResult is the result of Verify.
type VerifyResult struct {
	Backups, Files int
	Bytes          int64
	// Damaged has an error for each file that is damaged or missing.
	Damaged []error
	// Leftovers are the damaged data files that no backup needs, such as those of an interrupted one.
	Leftovers []error
	// Orphans are all data files that no backup needs. They are the only trace of a backup that has lost both manifests.
	Orphans []string
	// Losses are the messages that cannot be restored because of damaged files.
	Losses []Loss
}

// Loss is a number of messages that a backup lacks of a queue.
type Loss struct {
	Backup   string
	Queue    Name
	Messages uint64
}

// String implements fmt.Stringer.
func (l Loss) String() string {
	return fmt.Sprintf("backup %s has lost %d messages of %s", l.Backup, l.Messages, l.Queue)
}

// blockKey identifies a block in the directory.
type blockKey struct {
	file   string
	offset int64
	size   int
	crc    uint32
}

// verifier is the state of one call of Verify.
type verifier struct {
	dir                *Dir
	whole              map[blockKey]bool
	damaged            map[string]error // by file
	needed             map[string]bool  // the data files of the backups
	manifestUnreadable bool             // a backup has no readable manifest, so it may need any file
	buffer             []byte
}

// Verify reads every byte of every backup. progress is called with the numbers of bytes done and in total.
func (d *Dir) Verify(ctx context.Context, progress func(done, total int64)) (found VerifyResult, _ error) {
	ids, err := d.IDs() // list the backups first, or one that finishes meanwhile would have files that are not listed
	if err != nil {
		return found, err
	}
	sizes, err := d.DataFiles()
	if err != nil {
		return found, err
	}
	found.Backups, found.Files = len(ids), len(sizes)
	for _, size := range sizes {
		found.Bytes += size
	}
	v := &verifier{dir: d, whole: map[blockKey]bool{}, damaged: map[string]error{}, needed: map[string]bool{}}
	if _, ok := d.format(); !ok {
		v.note(&DamageError{formatFile, errors.New("it does not name a format")})
	}
	done := int64(0)
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		if err := ctx.Err(); err != nil {
			return found, err
		}
		index, err := d.ReadIndex(name)
		v.note(err)
		for _, s := range index.Blocks {
			v.check(s.Block)
		}
		done += sizes[name]
		progress(done, found.Bytes)
	}
	for _, id := range ids {
		losses, err := v.backup(id)
		if err != nil {
			return found, err
		}
		found.Losses = append(found.Losses, losses...)
	}
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		if !v.needed[name] && !v.manifestUnreadable {
			found.Orphans = append(found.Orphans, path.Join(dataDir, name))
		}
	}
	for _, file := range slices.Sorted(maps.Keys(v.damaged)) {
		if _, orphan := slices.BinarySearch(found.Orphans, file); orphan {
			found.Leftovers = append(found.Leftovers, v.damaged[file])
		} else {
			found.Damaged = append(found.Damaged, v.damaged[file])
		}
	}
	return found, nil
}

// backup checks both manifests of a backup, which are copies of its description, and all its blocks, and returns the messages that damage
// has cost. It fails only for a backup in a newer format.
func (v *verifier) backup(id string) (losses []Loss, _ error) {
	var b *Backup
	var newer error
	for _, file := range manifestFiles(id) {
		read, err := v.dir.loadFile(id, file)
		switch {
		case err == nil:
			b = read
		case errors.Is(err, ErrFormat):
			newer, v.damaged[file] = err, &DamageError{file, errors.New("it names an unknown format")}
		default:
			v.note(err)
		}
	}
	if b == nil {
		v.manifestUnreadable = true
		return nil, newer
	}
	for _, q := range b.Queues {
		loss := Loss{Backup: id, Queue: q.Name}
		for _, block := range q.Blocks {
			v.needed[block.File] = true
			if !v.check(block) {
				loss.Messages += block.Positions.Count()
			}
		}
		if loss.Messages > 0 {
			losses = append(losses, loss)
		}
	}
	return losses, nil
}

// check reads a block once, and reports whether it is whole.
func (v *verifier) check(b Block) bool {
	key := blockKey{b.File, b.Offset, b.Size, b.CRC}
	whole, seen := v.whole[key]
	if !seen {
		data, err := v.dir.Read(b, v.buffer)
		whole = err == nil
		if whole {
			v.buffer = data
		}
		v.whole[key] = whole
		v.note(err)
	}
	return whole
}

// note records the first *DamageError of each file, and ignores other errors.
func (v *verifier) note(err error) {
	if damage := (*DamageError)(nil); errors.As(err, &damage) && v.damaged[damage.File] == nil {
		v.damaged[damage.File] = damage
	}
}

// CheckFileSizes returns why a backup cannot be restored, as far as the sizes of the data files show it; sizes are those of
// DataFiles. It reads nothing.
func (b *Backup) CheckFileSizes(sizes map[string]int64) error {
	for i := range b.Queues {
		for _, block := range b.Queues[i].Blocks {
			size, exists := sizes[block.File]
			switch {
			case !exists:
				return &DamageError{path.Join(dataDir, block.File), fs.ErrNotExist}
			case size < block.Offset+int64(block.Size):
				return &DamageError{path.Join(dataDir, block.File), errCutShort}
			}
		}
	}
	return nil
}
