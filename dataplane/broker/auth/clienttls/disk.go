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

// timedReader reads files of certificates and revocation lists with a timeout, in case their file system hangs. Its value is the timeout for each
// operation; 0 means none.
type timedReader time.Duration

const (
	// atStart has no timeout, because a starting node cannot run without its files, and does not count as healthy yet.
	atStart timedReader = 0
	// inService is the timeout of a running node. It is shorter than those of handshakes and health checks.
	inService = timedReader(2 * time.Second)
)

// hangingDirs tracks the directories that do not answer. It is global because file systems are shared by the whole process.
var hangingDirs watchdog.Guard

// callWithTimeout runs call(name) with the timeout d, under the watchdog of the directory.
func callWithTimeout[T any](d timedReader, directory, name string, call func(string) (T, error)) (T, error) {
	if d == atStart {
		return call(name)
	}
	answer, err := watchdog.Get(&hangingDirs, filepath.Clean(directory), time.Duration(d), func() (T, error) { return call(name) })
	if errors.Is(err, watchdog.ErrNoAnswer) {
		err = &fs.PathError{Op: "read", Path: name, Err: err}
	}
	return answer, err
}

func (d timedReader) readFile(name string) ([]byte, error) {
	return callWithTimeout(d, filepath.Dir(name), name, textfile.Read)
}

func (d timedReader) readPEM(name string) ([]byte, error) {
	content, err := d.readFile(name)
	return textfile.CleanPEM(content), err
}

func (d timedReader) stat(name string) (fs.FileInfo, error) {
	return callWithTimeout(d, filepath.Dir(name), name, os.Stat)
}

func (d timedReader) readDir(name string) ([]fs.DirEntry, error) {
	return callWithTimeout(d, name, name, os.ReadDir)
}

// ReadConfigured reads a PEM file that the configuration names, and gives up if its file system hangs.
func ReadConfigured(name string) ([]byte, error) { return inService.readPEM(name) }

// stamp identifies a version of a file's contents. It includes the change time (ctime), which tools cannot set as they can the modification
// time.
type stamp struct {
	modified, changed unix.Timespec
	size              int64
	inode             uint64
}

// stampOf returns a file's stamp, or zero if the file cannot be examined. The error then surfaces when the file is read.
func (d timedReader) stampOf(name string) stamp {
	found, _ := callWithTimeout(d, filepath.Dir(name), name, func(name string) (stamp, error) {
		var s unix.Stat_t
		if err := unix.Stat(name, &s); err != nil {
			return stamp{}, err
		}
		return stamp{s.Mtim, s.Ctim, s.Size, s.Ino}, nil
	})
	return found
}
