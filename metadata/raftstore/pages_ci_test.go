//go:build ci

package raftstore

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"warren/metadata/state"
)

// Each byte at the beginning of each page is altered: the node reads what it has written, or says that the file is damaged.
func TestAlteredPageHeadersAreNoticed(t *testing.T) {
	c := newCluster(t, "a").start("a")
	c.propose("a", &state.EnableFeature{Names: state.FloorFeatures()})
	if err := c.at("a").raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	for i := range 40 {
		c.propose("a", vhost(i))
	}
	c.kill("a")
	dir := c.nodes["a"].dir
	path := filepath.Join(dir, "raft.db")
	whole, readErr := os.ReadFile(path)
	want, err := read(t, dir)
	if err = errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	for page := 0; page < len(whole) && whole[page+8] != 0; page += os.Getpagesize() {
		for at := page; at < page+96; at++ {
			altered := slices.Clone(whole)
			altered[at] ^= 1
			if err := os.WriteFile(path, altered, 0o600); err != nil {
				t.Fatal(err)
			}
			if got, err := read(t, dir); !errors.As(err, new(*DamageError)) && (err != nil || got != want) {
				t.Errorf("byte %d altered: %v, and this is read:\n%.300s", at, err, firstDifference(got, want))
			}
		}
	}
}

// A bucket whose root is altered to its last leaf looks like this.
func TestLogThatHasLostItsBeginning(t *testing.T) {
	dir := wornDir(t)
	disk := openDisk(t, dir)
	last, err := disk.LastIndex()
	if err = errors.Join(err, disk.DeleteRange(0, last-2), disk.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := read(t, dir); !errors.As(err, new(*DamageError)) {
		t.Errorf("the log is opened with %v", err)
	}
}

// The newest snapshot holds the virtual hosts up to the 90th.
func TestToolsRefuseADamagedEntryThatTheyNeed(t *testing.T) {
	dir := wornDir(t)
	path := filepath.Join(dir, "raft.db")
	for _, number := range []int{85, 100} {
		content, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(path, bytes.ReplaceAll(content, []byte(vhost(number).Name), []byte("wrong")), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		if _, err := StoredMembers(dir, "a", "a:1"); errors.As(err, new(*DamageError)) != (number > 90) {
			t.Errorf("with the entry of virtual host %d damaged: %v", number, err)
		}
	}
}
