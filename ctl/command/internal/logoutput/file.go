package logoutput

import (
	"cmp"
	"errors"
	"math"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/DeRuina/timberjack"

	"warren/dataplane/broker/config"
)

// File is a log file that is rotated by size, by date, on request, or by another program. It is safe for concurrent use. Every call has a
// timeout, so a hung disk cannot block the caller for long.
type File struct {
	*NonBlockingWriter
	rotated *rotated
}

// fileTimeout is how long a rotation or the end of the node waits for the disk.
const fileTimeout = 10 * time.Second

const megabyte = 1 << 20

// rotated is the writer behind a File. It does the blocking I/O and the rotation.
type rotated struct {
	path     string
	settings config.Log
	// rotationFailed makes the line that reports a failed rotation.
	rotationFailed func(error) []byte

	mu           sync.Mutex
	out          *timberjack.Logger
	nextRotation time.Time // time of the next rotation by date; zero: never
	// open identifies the file that out writes to, or is nil if that is unknown. size is the file's size after the last line.
	open os.FileInfo
	size int64
	// rotateAt is the size that the file may reach before the next rotation.
	rotateAt int64
}

// OpenFile opens a log file, and fails at once if it cannot be written. notice makes the line that reports dropped lines, as for
// NewNonBlockingWriter. rotationFailed makes the line that reports a failed rotation, after which the log continues in the same file.
func OpenFile(path string, settings config.Log, notice func(dropped int) []byte, rotationFailed func(error) []byte) (*File, error) {
	r := &rotated{path: path, settings: settings, rotationFailed: rotationFailed}
	if err := r.reopen(); err != nil {
		return nil, err
	}
	last := time.Now()
	if r.size > 0 { // catch up on a rotation that was missed while the node was down
		last = r.open.ModTime()
	}
	r.nextRotation = settings.Date.After(last)
	return &File{NonBlockingWriter: NewNonBlockingWriter(r, notice), rotated: r}, nil
}

// reopen switches to the file that is now at the configured path, and creates it if necessary.
func (f *rotated) reopen() error {
	if err := os.MkdirAll(filepath.Dir(f.path), 0o750); err != nil {
		return err
	}
	file, err := os.OpenFile(f.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o640)
	if err != nil {
		return err
	}
	about, err := file.Stat()
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	target := f.path
	if !isStream(f.path, about) { // a rotation must rename the file that a link leads to, and not the link
		if target, err = filepath.EvalSymlinks(f.path); err != nil {
			return err
		}
	}
	if f.out != nil {
		_ = f.out.Close() // each write has already reported its own error
	}
	f.open, f.size, f.rotateAt = about, about.Size(), f.maxSize()
	// timberjack drops every line while its own rotation by size fails, so Write decides when to rotate.
	f.out = &timberjack.Logger{Filename: target, MaxSize: math.MaxInt32, MaxBackups: f.settings.MaxFiles, FileMode: 0o640}
	if f.settings.Compress {
		f.out.Compression = "gzip"
	}
	return nil
}

// maxSize returns the configured size of a file, rounded up to whole MiB.
func (f *rotated) maxSize() int64 {
	return int64(cmp.Or((f.settings.MaxSize+megabyte-1)/megabyte, defaultMaxSize)) * megabyte
}

// isStream reports whether a path names a device, a pipe or an open descriptor, such as /dev/stdout. A stream is never rotated.
func isStream(path string, about os.FileInfo) bool {
	dir := filepath.Dir(path)
	return !about.Mode().IsRegular() || dir == "/dev" || filepath.Base(dir) == "fd"
}

// reopenIfReplaced reopens the file if another program, such as logrotate, has moved, replaced or emptied it.
func (f *rotated) reopenIfReplaced() error {
	now, err := os.Stat(f.path)
	if err == nil && os.SameFile(now, f.open) && now.Size() >= f.size {
		f.size = now.Size()
		return nil
	}
	return f.reopen()
}

// Write implements io.Writer. The first line after the date of a rotation begins the new file.
func (f *rotated) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.reopenIfReplaced(); err != nil {
		return 0, err
	}
	now := time.Now()
	dateHasCome := !f.nextRotation.IsZero() && !now.Before(f.nextRotation)
	if dateHasCome {
		f.nextRotation = f.settings.Date.After(now)
	}
	if dateHasCome || f.size+int64(len(line)) > f.rotateAt {
		if err := f.rotate(); err != nil {
			_, _ = f.append(f.rotationFailed(err)) // the next line meets any error again
		}
	}
	return f.append(line)
}

func (f *rotated) append(line []byte) (int, error) {
	n, err := f.out.Write(line)
	f.size += int64(n)
	return n, err
}

// defaultMaxSize stands for log.file.rotation.size = 0, in megabytes.
const defaultMaxSize = 100

// rotate begins a new file. If that fails, the next attempt comes when the old file has grown by the configured size once more.
func (f *rotated) rotate() error {
	defer f.noteRotation()
	if f.open != nil && isStream(f.path, f.open) {
		return nil
	}
	return f.out.Rotate()
}

// noteRotation records the new file after the node's own rotation. Otherwise reopenIfReplaced would mistake the rotation for another
// program's and reopen the file, which waits for the compression of the old one.
func (f *rotated) noteRotation() {
	f.open, _ = os.Stat(f.path)
	if f.open != nil { // otherwise reopenIfReplaced meets the error again
		f.size = f.open.Size()
	}
	f.rotateAt = f.size + f.maxSize()
}

// Rotate begins a new file.
func (f *File) Rotate() error { return f.do(f.rotated.rotate) }

// Close closes the file, and waits until older files are compressed and removed.
func (f *File) Close() error { return f.do(func() error { return f.rotated.out.Close() }) }

func (f *File) do(act func() error) error {
	return f.guard.Do("", fileTimeout, func() error {
		f.rotated.mu.Lock()
		defer f.rotated.mu.Unlock()
		return act()
	})
}
