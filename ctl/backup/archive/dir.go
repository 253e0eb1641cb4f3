package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"warren/ctl/monitor/redact"
	"warren/dataplane/base/files/vfs"
)

// Format is the version of the format that this release writes. It reads all versions up to it.
const Format = 1

const (
	formatFile  = "FORMAT"
	formatLine  = "warren backup %d\n"
	lockFile    = "LOCK"
	manifestDir = "backups"
	dataDir     = "data"
	tempDir     = "tmp"
)

// ErrFormat means that a newer release wrote the directory or a file in it.
var ErrFormat = errors.New("written in a newer format; use a newer release of warren")

// ErrNoBackups means that a directory holds something else than backups.
var ErrNoBackups = errors.New("not a directory of backups")

// ErrURL means that a URL was given in the place of a directory.
var ErrURL = errors.New("is a URL, but this command needs a local directory; " +
	"warren backup push copies a directory's backups to a bucket, and warren backup pull brings them back")

// IsURL reports whether an argument names a remote place, such as s3://bucket/prefix, and not a directory. That includes
// s3:/bucket, which is what a tool that cleans paths makes of a URL, and s3:bucket. A directory with such a name is written ./s3:/bucket.
func IsURL(path string) bool {
	first, _, hasSlash := strings.Cut(path, "/")
	return strings.Contains(path, "://") || strings.HasPrefix(path, "s3:") || (hasSlash && strings.HasSuffix(first, ":"))
}

// Dir is an open directory of backups. Its methods may be called from any goroutine.
type Dir struct {
	path  string
	locks []*os.File
	trust verificationCache
	// handOver is set if root writes to the backups of another user. Close calls it to give that user the new files.
	handOver func() error
}

func newDirAt(path string) *Dir {
	return &Dir{path: path, trust: verificationCache{stamps: map[string]VerificationStamp{}, damaged: map[string]error{}}}
}

// Path is where the directory is.
func (d *Dir) Path() string { return d.path }

// Open opens a directory for reading, which may be read-only. It locks out Prune until Close.
func Open(path string) (*Dir, error) {
	if IsURL(path) {
		return nil, fmt.Errorf("%q %w", redact.URI(path), ErrURL)
	}
	d := newDirAt(path)
	if err := d.checkFormat(); err != nil {
		return nil, err
	}
	// A reader continues without the lock if the file is missing or the file system has no locks. In a standby's directory, a reader waits
	// up to sweepTime for a Sweep that holds the lock.
	for began := time.Now(); ; time.Sleep(sweepTime / 500) {
		err := d.lock(formatFile, os.O_RDONLY, unix.LOCK_SH)
		if !errors.Is(err, vfs.ErrLocked) {
			return d, nil
		}
		if !d.IsStandby() || time.Since(began) > sweepTime {
			return nil, err
		}
	}
}

// OpenForWriting opens a directory for one writer. With create it makes the directory if that is missing or empty.
func OpenForWriting(path string, create bool) (_ *Dir, err error) {
	if IsURL(path) {
		return nil, fmt.Errorf("%q %w", redact.URI(path), ErrURL)
	}
	d := newDirAt(path)
	if create {
		if err := os.MkdirAll(path, 0o700); err != nil {
			return nil, fmt.Errorf("create the backup directory: %w", err)
		}
	}
	if !create || !d.isEmpty() {
		if err := d.checkFormat(); err != nil {
			return nil, err
		}
	}
	if err := d.lock(lockFile, os.O_RDWR|os.O_CREATE, unix.LOCK_EX); err != nil {
		if errors.Is(err, vfs.ErrLocked) && d.IsStandby() {
			err = fmt.Errorf("%s: %w; it is a standby's, which keeps only its last cut", path, vfs.ErrLocked)
		}
		return nil, err
	}
	if os.Geteuid() == 0 {
		if d.handOver, err = prepareHandOver(path); err != nil {
			return nil, errors.Join(fmt.Errorf("open the backup directory: %w", err), d.Close())
		}
	}
	if err := d.prepare(); err != nil {
		return nil, errors.Join(fmt.Errorf("prepare %s: %w", path, err), d.Close())
	}
	return d, nil
}

// prepareHandOver returns the function that gives root's files to the owner of the file FORMAT, or nil if there is no such owner but root.
// The directory stays open until that call, so that a link which the owner puts in its place meanwhile is not followed.
func prepareHandOver(path string) (func() error, error) {
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	format, err := root.Lstat(formatFile)
	if err != nil { // a new directory has no owner yet
		return nil, root.Close()
	}
	owner := format.Sys().(*syscall.Stat_t)
	if owner.Uid == 0 {
		return nil, root.Close()
	}
	return func() error {
		defer root.Close()
		if err := vfs.ChownRootFiles(root, int(owner.Uid), int(owner.Gid)); err != nil {
			return fmt.Errorf("give the new files to the owner of the backups: %w; run: chown -R %d:%d %s", err, owner.Uid, owner.Gid, path)
		}
		return nil
	}, nil
}

// isEmpty reports whether the directory is empty, apart from the files of a new volume or of an interrupted first start.
func (d *Dir) isEmpty() bool {
	entries, err := os.ReadDir(d.path)
	for _, e := range entries {
		if name := e.Name(); name != lockFile && !vfs.IsForeign(name) {
			return false
		}
	}
	return err == nil
}

// prepare creates the file FORMAT and the subdirectories, and removes old temporary files. FORMAT comes first, because a
// directory with other contents and without that file is refused as somebody else's.
func (d *Dir) prepare() error {
	if _, ok := d.format(); !ok {
		f, err := os.CreateTemp(d.path, "."+formatFile)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(f, formatLine, Format); err != nil {
			return errors.Join(err, f.Close())
		}
		if err := d.syncAndRename(f, formatFile); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(d.join(tempDir)); err != nil {
		return err
	}
	for _, sub := range []string{manifestDir, dataDir, tempDir} {
		if err := os.MkdirAll(d.join(sub), 0o700); err != nil {
			return err
		}
	}
	return vfs.OS{}.SyncDir(d.path)
}

// format reads the file FORMAT; ok is false if it is missing or damaged.
func (d *Dir) format() (version int, ok bool) {
	text, _ := os.ReadFile(d.join(formatFile))
	_, err := fmt.Sscanf(string(text), formatLine, &version)
	return version, err == nil && version > 0 && string(text) == fmt.Sprintf(formatLine, version)
}

// checkFormat refuses a directory of a newer format, or one that holds no backups. It accepts a damaged FORMAT if there are backups,
// because each file states its version too.
func (d *Dir) checkFormat() error {
	if _, err := os.ReadDir(d.path); err != nil {
		return fmt.Errorf("open the backup directory: %w", err)
	}
	version, ok := d.format()
	if ok && version > Format {
		return fmt.Errorf("%s: %w", d.path, ErrFormat)
	}
	if ids, _ := d.IDs(); !ok && len(ids) == 0 {
		return fmt.Errorf("%s is %w; a new one must be empty", d.path, ErrNoBackups)
	}
	return nil
}

// lock takes a file lock, shared or exclusive, that lasts until Close. It fails with vfs.ErrLocked instead of waiting.
func (d *Dir) lock(name string, flag, how int) error {
	f, err := os.OpenFile(d.join(name), flag, 0o600)
	if err != nil {
		return fmt.Errorf("lock the backup directory: %w", err)
	}
	if err = unix.Flock(int(f.Fd()), how|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		err = fmt.Errorf("%w; wait until the other warren backup command has finished", vfs.ErrLocked)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("%s: %w", d.path, err), f.Close())
	}
	d.locks = append(d.locks, f)
	return nil
}

// Close releases the directory.
func (d *Dir) Close() (err error) {
	if d.handOver != nil {
		err = d.handOver()
		d.handOver = nil
	}
	for _, f := range d.locks {
		err = errors.Join(err, f.Close())
	}
	d.locks = nil
	return err
}

func (d *Dir) join(elem ...string) string {
	return filepath.Join(append([]string{d.path}, elem...)...)
}

// MakeTempDir makes a directory for temporary files. The caller removes it, or else the next writer does.
func (d *Dir) MakeTempDir() (string, error) { return os.MkdirTemp(d.join(tempDir), "scratch") }

// writeFile writes a file atomically: it gets its name only when all of it is on disk.
func (d *Dir) writeFile(name string, content []byte) error {
	f, err := os.CreateTemp(d.join(tempDir), "file")
	if err != nil {
		return err
	}
	if _, err := f.Write(content); err != nil {
		return errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	return d.syncAndRename(f, name)
}

// syncAndRename syncs and closes a temporary file, and renames it to name.
func (d *Dir) syncAndRename(f *os.File, name string) error {
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return os.Rename(f.Name(), d.join(name))
}

// names lists a subdirectory in ascending order. A missing one counts as empty, because tools that copy files may leave out empty
// directories.
func (d *Dir) names(sub string) ([]string, error) {
	names, err := vfs.OS{}.ReadDir(d.join(sub))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

// DamageError is a file that is missing, or is not what was written.
type DamageError struct {
	File string // relative to the directory
	Err  error
}

// Error implements error.
func (e *DamageError) Error() string {
	if errors.Is(e.Err, fs.ErrNotExist) {
		return e.File + " is missing"
	}
	return fmt.Sprintf("%s is damaged: %v", e.File, e.Err)
}

// Unwrap returns the cause.
func (e *DamageError) Unwrap() error { return e.Err }

var (
	errChecksum = errors.New("the checksum does not match")
	errCutShort = errors.New("it is cut short")
)
