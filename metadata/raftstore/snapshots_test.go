package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// A failure while a snapshot is written or an old one removed leaves files that are no damage.
func TestStartAfterInterruptedSnapshot(t *testing.T) {
	t.Parallel()
	worn := wornDir(t)
	want, err := read(t, worn)
	if err != nil {
		t.Fatal(err)
	}
	halfRemoved := func(missing string) func(string) error {
		return func(snapshot string) error {
			old := filepath.Join(filepath.Dir(snapshot), "1-9-1")
			return errors.Join(os.CopyFS(old, os.DirFS(snapshot)), os.Remove(filepath.Join(old, missing)))
		}
	}
	write := func(name, content string) func(string) error {
		return func(snapshot string) error {
			return os.WriteFile(filepath.Join(snapshot, name), []byte(content), 0o600)
		}
	}
	for name, tc := range map[string]struct {
		leave   func(snapshot string) error
		damaged bool
	}{
		"the checksum is empty":            {leave: write(sumName, "")},
		"the checksum is zeroes":           {leave: write(sumName, "\x00\x00\x00\x00\x00\x00\x00\x00\x00")},
		"the checksum is not in its place": {leave: write(sumName+".new", "12")},
		"an old snapshot lacks meta.json":  {leave: halfRemoved("meta.json")},
		"an old snapshot lacks state.bin":  {leave: halfRemoved("state.bin")},
		"the checksum is wrong":            {leave: write(sumName, "12345678\n"), damaged: true},
		"a kept snapshot lacks meta.json":  {leave: func(s string) error { return os.Remove(filepath.Join(s, "meta.json")) }, damaged: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.CopyFS(dir, os.DirFS(worn)); err != nil {
				t.Fatal(err)
			}
			kept, _ := filepath.Glob(filepath.Join(dir, "snapshots", "*"))
			if err := tc.leave(kept[len(kept)-1]); err != nil {
				t.Fatal(err)
			}
			got, err := read(t, dir)
			if damage := new(DamageError); errors.As(err, &damage) != tc.damaged || !tc.damaged && (err != nil || got != want) {
				t.Errorf("error %v, want damage %t; read %.200s", err, tc.damaged, firstDifference(got, want))
			}
			if left, _ := filepath.Glob(filepath.Join(dir, "snapshots", "*")); len(left) != len(kept) {
				t.Errorf("snapshots %v, want %v", left, kept)
			}
		})
	}
}

func TestForeignDirectoriesAmongTheSnapshotsAreLeftAlone(t *testing.T) {
	t.Parallel()
	dir := wornDir(t)
	want, err := read(t, dir)
	if err != nil {
		t.Fatal(err)
	}
	copied := t.TempDir()
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"@eaDir/meta.json", "lost+found", "notes.tmp"} {
		foreign := filepath.Join(copied, "snapshots", name)
		if err := os.MkdirAll(foreign, 0o700); err != nil {
			t.Fatal(err)
		}
		got, err := read(t, copied)
		if _, gone := os.Stat(foreign); err != nil || got != want || gone != nil {
			t.Errorf("%s: %v, %v; read %.200s", name, err, gone, firstDifference(got, want))
		}
	}
}
