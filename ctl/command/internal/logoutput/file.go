package logoutput

import (
	"cmp"
	"errors"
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

	mu           sync.Mutex
	out          *timberjack.Logger
	nextRotation time.Time // time of the next rotation by date; zero: never
	// open identifies the file that out writes to, or is nil if that is unknown. size is the file's size after the last line.
	open os.FileInfo
	size int64
}

// OpenFile opens a log file, and fails at once if it cannot be written. notice makes the line that reports dropped lines, as for NewNonBlockingWriter.
func OpenFile(path string, settings config.Log, notice func(dropped int) []byte) (*File, error) {
	r := &rotated{path: path, settings: settings}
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
	if f.out != nil {
		_ = f.out.Close() // each write has already reported its own error
	}
	f.open, f.size = about, about.Size()
	f.out = &timberjack.Logger{
		Filename: f.path, MaxSize: int((f.settings.MaxSize + megabyte - 1) / megabyte), MaxBackups: f.settings.MaxFiles,
		FileMode: 0o640,
	}
	if f.settings.Compress {
		f.out.Compression = "gzip"
	}
	return nil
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
	if now := time.Now(); !f.nextRotation.IsZero() && !now.Before(f.nextRotation) {
		f.nextRotation = f.settings.Date.After(now)
		_ = f.rotate() // on failure, the line goes to the old file or reports its own error
	}
	n, err := f.out.Write(line)
	f.size += int64(n)
	if f.size >= int64(cmp.Or(f.out.MaxSize, defaultMaxSize))*megabyte {
		f.noteRotation()
	}
	return n, err
}

// defaultMaxSize is timberjack's, in megabytes.
const defaultMaxSize = 100

func (f *rotated) rotate() error {
	defer f.noteRotation()
	return f.out.Rotate()
}

// noteRotation records the new file after the node's own rotation. Otherwise reopenIfReplaced would mistake the rotation for another
// program's and reopen the file, which waits for the compression of the old one.
func (f *rotated) noteRotation() {
	f.open, _ = os.Stat(f.path)
	if f.open != nil { // otherwise reopenIfReplaced meets the error again
		f.size = f.open.Size()
	}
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
