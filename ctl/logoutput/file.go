package logoutput

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/DeRuina/timberjack"

	"warren/dataplane/broker/config"
)

// File is a log file that is rotated by its size, by the date, and on request. Any goroutine may use it.
// Nobody waits long for its disk.
type File struct {
	*Outlet
	rotated *rotated
}

// filePatience is how long a rotation or the end of the node waits for the disk.
const filePatience = 10 * time.Second

// rotated is the file itself.
type rotated struct {
	out  *timberjack.Logger
	date config.RotationDate

	mu  sync.Mutex
	due time.Time // of the next rotation by date; zero: never
}

// OpenFile finds out at once whether the file can be written. notice is as for NewOutlet.
func OpenFile(path string, settings config.Log, notice func(dropped int) []byte) (*File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o640)
	if err != nil {
		return nil, err
	}
	about, err := file.Stat()
	if err := errors.Join(err, file.Close()); err != nil {
		return nil, err
	}
	last := time.Now()
	if about.Size() > 0 { // a rotation that fell due while the node was down is made up for
		last = about.ModTime()
	}
	const megabyte = 1 << 20
	out := &timberjack.Logger{
		Filename: path, MaxSize: int((settings.MaxSize + megabyte - 1) / megabyte), MaxBackups: settings.MaxFiles,
		FileMode: 0o640,
	}
	if settings.Compress {
		out.Compression = "gzip"
	}
	r := &rotated{out: out, date: settings.Date, due: settings.Date.After(last)}
	return &File{Outlet: NewOutlet(r, notice), rotated: r}, nil
}

// Write implements io.Writer. The first line after the date of a rotation begins the new file.
func (f *rotated) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := time.Now(); !f.due.IsZero() && !now.Before(f.due) {
		f.due = f.date.After(now)
		_ = f.out.Rotate() // the line then goes to the old file, or its own error says why not
	}
	return f.out.Write(line)
}

// Rotate begins a new file.
func (f *File) Rotate() error { return f.guard.Do("", filePatience, f.rotated.out.Rotate) }

// Close waits until older files are compressed and removed.
func (f *File) Close() error { return f.guard.Do("", filePatience, f.rotated.out.Close) }
