package archive

import (
	"errors"
	"os"
	"path"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A backup reuses a data file only if the file was written, or read and found intact, within VerificationTTL, and the file system has recorded no
// change of it since (backup.md, Verification). Otherwise a file that has decayed on its disk would pass the damage on to every later
// backup.

// VerificationTTL is how long an unchanged data file is assumed to be intact.
const VerificationTTL = 72 * time.Hour

// VerificationStamp records when a data file was known to be intact, and its state in the file system at that time.
type VerificationStamp struct {
	At time.Time `json:"at"`
	fileState
}

// fileState changes with every write to a file, and when the file is replaced. Changed is the ctime, which no program can set.
type fileState struct {
	Size    int64  `json:"size"`
	Inode   uint64 `json:"inode"`
	Changed int64  `json:"ctime_ns"`
}

// verificationCache caches which data files of an open directory are intact or damaged.
type verificationCache struct {
	mu      sync.Mutex
	stamps  map[string]VerificationStamp
	damaged map[string]error
	blocks  map[string]map[extent]bool // the blocks of each file that was read
}

// extent identifies a block within its file, as both a manifest and the file's index record it.
type extent struct {
	offset int64
	size   int
	crc    uint32
}

var errOtherFile = errors.New("it is whole in itself, but not the file that was written under this name")

func fileStateOf(path string) (fileState, error) {
	var s unix.Stat_t
	if err := unix.Stat(path, &s); err != nil {
		return fileState{}, &os.PathError{Op: "stat", Path: path, Err: err}
	}
	return fileState{Size: s.Size, Inode: s.Ino, Changed: s.Ctim.Nano()}, nil
}

// AdoptStamps adopts the stamps in a backup's manifest, unless the directory has newer ones. It ignores the stamp of a file that was changed in
// the same tick of the file system's clock as the manifest, because that file could have changed again unnoticed.
func (d *Dir) AdoptStamps(b *Backup) {
	var written int64
	for _, file := range manifestFiles(b.ID) {
		if info, err := os.Stat(d.join(file)); err == nil {
			written = max(written, info.ModTime().UnixNano())
		}
	}
	d.trust.mu.Lock()
	defer d.trust.mu.Unlock()
	for file, stamp := range b.Verified {
		if stamp.Changed < written && stamp.At.After(d.trust.stamps[file].At) {
			d.trust.stamps[file] = stamp
		}
	}
}

// Check returns nil if a block's data file is whole and has the block. It reads the file unless that is unchanged since
// a stamp that is younger than maxAge. Error: *DamageError.
func (d *Dir) Check(b Block, maxAge time.Duration) error {
	t := &d.trust
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := d.checkFile(b.File, maxAge); err != nil {
		return err
	}
	if blocks, read := t.blocks[b.File]; read && !blocks[extent{b.Offset, b.Size, b.CRC}] {
		delete(t.stamps, b.File)
		t.damaged[b.File] = &DamageError{path.Join(dataDir, b.File), errOtherFile}
	}
	return t.damaged[b.File]
}

// checkFile returns nil if a data file is whole. It trusts a stamp that is younger than maxAge if the file has not changed,
// and otherwise reads the file and stamps it. The caller holds d.trust.mu.
func (d *Dir) checkFile(file string, maxAge time.Duration) error {
	t := &d.trust
	if err := t.damaged[file]; err != nil {
		return err
	}
	now, err := fileStateOf(d.join(dataDir, file))
	if err != nil {
		return &DamageError{path.Join(dataDir, file), err}
	}
	if stamp, ok := t.stamps[file]; ok && stamp.fileState == now {
		if age := time.Since(stamp.At); age >= 0 && age < maxAge {
			return nil
		}
	}
	delete(t.stamps, file)
	if err := d.readWhole(file); err != nil {
		t.damaged[file] = err
		return err
	}
	t.stamps[file] = VerificationStamp{time.Now().UTC(), now}
	return nil
}

// readWhole checks every block of a data file, and remembers which blocks the file has. The caller holds d.trust.mu.
func (d *Dir) readWhole(file string) error {
	index, err := d.ReadIndex(file)
	var buffer []byte
	blocks := map[extent]bool{}
	for i := 0; err == nil && i < len(index.Blocks); i++ {
		b := index.Blocks[i].Block
		blocks[extent{b.Offset, b.Size, b.CRC}] = true
		buffer, err = d.Read(b, buffer)
	}
	if d.trust.blocks == nil {
		d.trust.blocks = map[string]map[extent]bool{}
	}
	d.trust.blocks[file] = blocks
	return err
}

// forceRecheck makes the next backup read a file that was found damaged. It sets the file's mode to the same value, which changes only its
// ctime. A failure is ignored, because it means that the directory is a read-only copy or somebody else's.
func (d *Dir) forceRecheck(file string) {
	if info, err := os.Stat(d.join(dataDir, file)); err == nil {
		_ = os.Chmod(d.join(dataDir, file), info.Mode())
	}
}

// stampsOf returns the stamps of a backup's data files: those that it has just written, and those that were checked.
func (d *Dir) stampsOf(b *Backup) map[string]VerificationStamp {
	d.trust.mu.Lock()
	defer d.trust.mu.Unlock()
	stamps := map[string]VerificationStamp{}
	for file := range b.files() {
		if stamp, ok := d.trust.stamps[file]; ok {
			stamps[file] = stamp
		} else if strings.HasPrefix(file, b.ID) {
			if now, err := fileStateOf(d.join(dataDir, file)); err == nil {
				stamps[file] = VerificationStamp{time.Now().UTC(), now}
			}
		}
	}
	return stamps
}

// forget drops all that is known of a data file that was removed.
func (t *verificationCache) forget(file string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.stamps, file)
	delete(t.damaged, file)
	delete(t.blocks, file)
}
