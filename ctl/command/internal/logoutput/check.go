package logoutput

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// CheckFile returns the error with which OpenFile would fail for a log file, without creating anything. If the file does not exist, its
// nearest existing directory must be writable.
func CheckFile(path string) error {
	const writable = 2 // W_OK
	if about, err := os.Stat(path); err == nil && about.IsDir() {
		return &fs.PathError{Op: "open", Path: path, Err: syscall.EISDIR}
	}
	for at := path; ; at = filepath.Dir(at) {
		err := syscall.Access(at, writable)
		if err == nil {
			return nil
		}
		if !errors.Is(err, fs.ErrNotExist) || at == filepath.Dir(at) {
			return &fs.PathError{Op: "open", Path: path, Err: err}
		}
	}
}
