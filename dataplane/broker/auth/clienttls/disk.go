package clienttls

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/textfile"
	"warren/dataplane/base/watchdog"
)

// disk reads certificates and lists, and waits that long for each answer; 0: without end.
type disk time.Duration

const (
	// atStart waits, since a node cannot do without its files, and does not count as healthy yet.
	atStart disk = 0
	// inService gives up before a handshake or a health check does.
	inService = disk(2 * time.Second)
)

// hanging has the directories that do not answer. Like file systems, it belongs to the process.
var hanging watchdog.Guard

func ask[T any](d disk, directory, name string, call func(string) (T, error)) (T, error) {
	if d == atStart {
		return call(name)
	}
	answer, err := watchdog.Get(&hanging, filepath.Clean(directory), time.Duration(d), func() (T, error) { return call(name) })
	if errors.Is(err, watchdog.ErrNoAnswer) {
		err = &fs.PathError{Op: "read", Path: name, Err: err}
	}
	return answer, err
}

func (d disk) readFile(name string) ([]byte, error) {
	return ask(d, filepath.Dir(name), name, textfile.Read)
}

func (d disk) stat(name string) (fs.FileInfo, error) {
	return ask(d, filepath.Dir(name), name, os.Stat)
}

func (d disk) readDir(name string) ([]fs.DirEntry, error) { return ask(d, name, name, os.ReadDir) }

// ReadConfigured reads a file that the configuration names, and gives up if its file system hangs.
func ReadConfigured(name string) ([]byte, error) { return inService.readFile(name) }

// stamp tells one content of a file from the next. Tools can set the time of modification, but not that of the change.
type stamp struct {
	modified, changed unix.Timespec
	size              int64
	inode             uint64
}

// stampOf is zero for a file that is not there; what is wrong with it is found when it is read.
func (d disk) stampOf(name string) stamp {
	found, _ := ask(d, filepath.Dir(name), name, func(name string) (stamp, error) {
		var s unix.Stat_t
		if err := unix.Stat(name, &s); err != nil {
			return stamp{}, err
		}
		return stamp{s.Mtim, s.Ctim, s.Size, s.Ino}, nil
	})
	return found
}
