package vfs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// IsDiskFull says whether a call failed because the disk is full.
func IsDiskFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// RetryingWhenFull returns a file system that retries calls that fail on a full disk, as long as makeRoom reports that it has freed some
// space. The store's makeRoom gives up disk space that the store has reserved for this case. Only Create, Rename, MkdirAll and the writes
// to created files are retried. A sync never is, because a second sync proves nothing after a failed one.
func RetryingWhenFull(fsys FS, makeRoom func() bool) FS { return &roomFS{fsys, makeRoom} }

type roomFS struct {
	FS
	makeRoom func() bool
}

func (r *roomFS) retry(call func() error) error {
	for {
		err := call()
		if !IsDiskFull(err) || !r.makeRoom() {
			return err
		}
	}
}

// BootID implements BootIdentifier, by passing on the boot ID of the wrapped file system.
func (r *roomFS) BootID() string { return BootIDOf(r.FS) }

func (r *roomFS) Create(path string) (File, error) {
	f, err := retryWithResult(r.retry, r.FS.Create, path)
	if err != nil {
		return nil, err
	}
	return roomFile{f, r}, nil
}

func (r *roomFS) Rename(from, to string) error {
	return r.retry(func() error { return r.FS.Rename(from, to) })
}

func (r *roomFS) MkdirAll(path string) error {
	return r.retry(func() error { return r.FS.MkdirAll(path) })
}

type roomFile struct {
	File
	fs *roomFS
}

func (f roomFile) WriteAt(b []byte, off int64) (n int, err error) {
	err = f.fs.retry(func() (err error) {
		n, err = f.File.WriteAt(b, off)
		return err
	})
	return n, err
}
