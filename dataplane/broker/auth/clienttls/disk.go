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

// disk reads files of certificates and revocation lists with a timeout, in case their file system hangs. Its value is the timeout for each
// operation; 0 means none.
type disk time.Duration

const (
	// atStart has no timeout, because a starting node cannot run without its files, and does not count as healthy yet.
	atStart disk = 0
	// inService is the timeout of a running node. It is shorter than those of handshakes and health checks.
	inService = disk(2 * time.Second)
)

// hanging tracks the directories that do not answer. It is global because file systems are shared by the whole process.
var hanging watchdog.Guard

// ask runs call(name) with the timeout d, under the watchdog of the directory.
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

// stamp identifies a version of a file's contents. It includes the change time (ctime), which tools cannot set as they can the modification
// time.
type stamp struct {
	modified, changed unix.Timespec
	size              int64
	inode             uint64
}

// stampOf returns a file's stamp, or zero if the file cannot be examined. The error then surfaces when the file is read.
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
