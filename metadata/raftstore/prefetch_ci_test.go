//go:build ci

package raftstore

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"
)

// evict takes all pages of a mapped file out of memory, as the kernel does when memory is short.
func evict(t *testing.T, file *os.File) {
	t.Helper()
	mappings, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(mappings)) {
		var from, to uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err == nil && strings.HasSuffix(line, file.Name()+"\n") {
			if _, _, errno := unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_DONTNEED); errno != 0 {
				t.Fatal(errno)
			}
		}
	}
	if err := unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		t.Fatal(err)
	}
}

// majorFaults returns how often a call has waited for the disk in a page fault.
func majorFaults(t *testing.T, call func() error) int64 {
	t.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before, after unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_THREAD, &before) // it fails only for wrong arguments
	if err := call(); err != nil {
		t.Fatal(err)
	}
	_ = unix.Getrusage(unix.RUSAGE_THREAD, &after)
	return int64(after.Majflt - before.Majflt)
}

func TestLogDoesNotWaitForTheDiskInPageFaults(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	d := upgradedFiles(t, dir)
	defer d.Close()
	b := d.prefetchingBolt
	// Without the kernel's read-ahead, a page that the prefetch omits stays on the disk.
	if err := unix.Fadvise(int(b.file.Fd()), 0, 0, unix.FADV_RANDOM); err != nil {
		t.Fatal(err)
	}
	const last = 3000 // enough for a tree of three levels
	var entries []*raft.Log
	for index := uint64(1); index <= last; index++ {
		entries = append(entries, &raft.Log{Index: index, Data: make([]byte, 300)})
	}
	entries[1499].Data = make([]byte, 100_000)
	if err := b.StoreLogs(entries); err != nil {
		t.Fatal(err)
	}
	evict(t, b.file)
	if majorFaults(t, func() error { return b.bolt.GetLog(1, new(raft.Log)) }) == 0 {
		t.Fatal("the file system keeps the file in memory; set TMPDIR to a directory on a disk")
	}
	for _, c := range []struct {
		name string
		call func() error
	}{
		{"the first index", func() error { _, err := d.FirstIndex(); return err }},
		{"the last index", func() error { _, err := d.LastIndex(); return err }},
		{"a large entry", func() error { return d.GetLog(1500, new(raft.Log)) }},
		{"a new term", func() error { return d.SetUint64([]byte("CurrentTerm"), 2) }},
		{"reading the term", func() error { _, err := d.GetUint64([]byte("CurrentTerm")); return err }},
		{"a vote", func() error { return d.Set([]byte("LastVoteCand"), make([]byte, 3000)) }},
		{"reading the vote", func() error { _, err := d.Get([]byte("LastVoteCand")); return err }},
		{"a catch-up", func() (err error) {
			for index := uint64(1); index <= last && err == nil; index++ {
				err = d.GetLog(index, new(raft.Log))
			}
			return err
		}},
		{"an append", func() error { return d.StoreLog(&raft.Log{Index: last + 1}) }},
		{"a compaction", func() error { return d.DeleteRange(1, 1003) }},
		{"a cut end", func() error { return d.DeleteRange(2502, last+1) }},
	} {
		evict(t, b.file)
		if faults := majorFaults(t, c.call); faults > 0 {
			t.Errorf("%s: %d page faults have waited for the disk", c.name, faults)
		}
	}
}
