package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func upgradedFiles(t *testing.T, dir string) files {
	t.Helper()
	d, err := OpenFiles(dir, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	d.Upgrade()
	return d.(files)
}

// crash leaves the files as they are.
func (l *logFiles) crash() error {
	l.closeRecent()
	return l.prefetchingBolt.Close()
}

func TestLogSurvivesCrashesBetweenAppendsAndDeletions(t *testing.T) {
	dir, rng, model := t.TempDir(), rand.New(rand.NewPCG(1, 2)), raft.NewInmemStore()
	d, next, laps := upgradedFiles(t, dir), uint64(1), 0
	defer func() { _ = d.Close() }()
	for step := range uint64(1500) {
		first, _ := model.FirstIndex()
		var err error
		switch n := rng.IntN(20 + int(step)/3); {
		case n == 0 && first != 0:
			from := max(first, next-min(next, 1+rng.Uint64N(6)))
			err, next = errors.Join(d.DeleteRange(from, next-1), model.DeleteRange(from, next-1)), from
		case n == 1 && first != 0:
			to := first + rng.Uint64N(next-first)
			err = errors.Join(d.DeleteRange(first, to), model.DeleteRange(first, to))
		case n < 6:
			err = d.crash()
			d = upgradedFiles(t, dir)
		default:
			var entries []*raft.Log
			for range 1 + rng.IntN(3) {
				entries = append(entries, &raft.Log{Index: next, Term: step, Data: make([]byte, map[bool]int{true: slotSize}[n == 6])})
				next++
			}
			err = errors.Join(d.StoreLogs(entries), model.StoreLogs(entries))
			laps += int(d.used / slotCount)
		}
		if got, want := outline(d), outline(model); err != nil || got != want {
			t.Fatalf("step %d: %v; the log has\n%s\nand should have\n%s", step, err, got, want)
		}
	}
	if laps == 0 {
		t.Error("the slots were never used up")
	}
}

// outline has the bounds of a log, and the terms of its last entries.
func outline(log raft.LogStore) string {
	first, _ := log.FirstIndex()
	last, _ := log.LastIndex()
	text := fmt.Sprint(first, "-", last)
	for i := max(first, last-min(last, 20)); i <= last+1; i++ {
		var l raft.Log
		err := log.GetLog(i, &l)
		text += fmt.Sprint(" ", l.Term, err)
	}
	return text
}

func TestDamagedSlotIsToldFromATornOne(t *testing.T) {
	for _, tc := range []struct {
		altered string
		applied uint64
		opens   bool
	}{{"entry 5", 4, true}, {"entry 5", 5, false}, {"entry 4", 3, false}} {
		dir := t.TempDir()
		d, path := upgradedFiles(t, dir), filepath.Join(dir, recentName)
		var err error
		for i := range uint64(5) {
			err = errors.Join(err, (&checksummedDisk{Disk: d}).StoreLog(&raft.Log{Index: i + 1, Data: fmt.Append(nil, "entry ", i+1)}))
		}
		content, _ := os.ReadFile(path)
		content = bytes.ReplaceAll(content, []byte(tc.altered), []byte("altered"))
		if err := errors.Join(err, d.Applied(tc.applied), d.crash(), os.WriteFile(path, content, 0o600)); err != nil {
			t.Fatal(err)
		}
		if n := len(SalvageMetadata(dir).Entries); n != 4 {
			t.Errorf("a rescue finds %d of the 4 whole entries", n)
		}
		again, err := OpenFiles(dir, hclog.NewNullLogger())
		if !tc.opens {
			if !errors.As(err, new(*DamageError)) {
				t.Errorf("%+v: %v, want damage", tc, err)
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		var reused raft.Log
		for _, index := range []uint64{4, 1, 4} {
			if err := (&checksummedDisk{Disk: again}).GetLog(index, &reused); err != nil {
				t.Error(err)
			}
		}
		last, _ := again.LastIndex()
		err = again.Close()
		if _, gone := os.Stat(path); err != nil || last != 4 || gone == nil {
			t.Errorf("the log ends at %d, closes with %v, and leaves the file with %v", last, err, gone)
		}
	}
}

func TestSlotOutlastsAnyFlippedBit(t *testing.T) {
	slot := make([]byte, slotSize)
	size := copy(slot, encodeSlot([]*raft.Log{{Index: 7, Data: []byte("delete a user")}}))
	if size == 0 {
		t.Fatal("the entry does not fit")
	}
	for bit := range 8 * size {
		slot[bit/8] ^= 1 << (bit % 8)
		if found := decodeSlot(slot); len(found) != 1 || found[0].Index != 7 || string(found[0].Data) != "delete a user" {
			t.Fatalf("with bit %d flipped, the slot has %v", bit, found)
		}
		slot[bit/8] ^= 1 << (bit % 8)
	}
}

func TestLossOfTheRecentEntriesShows(t *testing.T) {
	for name, lose := range map[string]func(string) error{"removed": os.Remove, "emptied": func(path string) error { return os.Truncate(path, 0) }} {
		dir := t.TempDir()
		d := upgradedFiles(t, dir)
		err := errors.Join(d.StoreLog(&raft.Log{Index: 1}), d.StoreLog(&raft.Log{Index: 2}), d.StoreLog(&raft.Log{Index: 3}))
		if err := errors.Join(err, d.crash(), lose(filepath.Join(dir, recentName))); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenFiles(dir, hclog.NewNullLogger()); !errors.As(err, new(*DamageError)) {
			t.Errorf("%s: %v, want damage", name, err)
		}
	}
}

func TestRecentEntriesAreSyncedWhereWritesAreNotDurable(t *testing.T) {
	for _, writesSync := range []bool{true, false} {
		file := &recordingFile{}
		if err := (&durableFile{file: file, writesSync: writesSync}).write([]byte("entries"), 0); err != nil {
			t.Fatal(err)
		}
		if want := map[bool]string{true: "write;", false: "write;sync;"}[writesSync]; file.calls != want {
			t.Errorf("the system syncs each write: %v; the file saw %q, want %q", writesSync, file.calls, want)
		}
	}
}

type recordingFile struct{ calls string }

func (f *recordingFile) WriteAt(b []byte, _ int64) (int, error) {
	f.calls += "write;"
	return len(b), nil
}

func (f *recordingFile) Sync() error {
	f.calls += "sync;"
	return nil
}

func (f *recordingFile) Close() error { return nil }
