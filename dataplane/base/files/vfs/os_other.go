//go:build !linux

package vfs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// Sync uses os.File.Sync, which also flushes metadata that fdatasync would skip.
func (f *osFile) Sync() error { return f.File.Sync() }

func (f *osFile) Allocate(int64) error { return errors.ErrUnsupported }

func (f *osFile) Uncache() error { return nil }

func adviseHugePages([]byte) {}

func blockSize(st *unix.Statfs_t) uint64 { return uint64(st.Bsize) }
