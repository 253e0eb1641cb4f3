package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"warren/metadata/state"
)

// contents is all that a node needs of a directory, as text: the snapshots, what came after them, term and vote.
func contents(f *checksummedDisk) (string, error) {
	var b strings.Builder
	all, err := f.List()
	if err != nil {
		return "", err
	}
	last, err := f.LastIndex()
	if err != nil {
		return "", err
	}
	for i := all[0].Index + 1; i <= last; i++ {
		var l raft.Log
		if err := f.GetLog(i, &l); err != nil && !errors.Is(err, raft.ErrLogNotFound) {
			return "", err
		}
		fmt.Fprintf(&b, "%d %d %d %x %x\n", l.Index, l.Term, l.Type, l.Data, l.Extensions)
	}
	for _, k := range stableKeys {
		v, err := f.Get([]byte(k))
		fmt.Fprintf(&b, "%s %x %v\n", k, v, err)
	}
	for _, s := range all {
		fmt.Fprintf(&b, "%+v\n", *s)
	}
	return b.String(), nil
}

// openDisk opens a directory without a look at what it holds.
func openDisk(t *testing.T, dir string) *checksummedDisk {
	t.Helper()
	disk, err := OpenFiles(dir, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	return &checksummedDisk{Disk: disk, dir: dir}
}

// read opens a directory as a node does that starts.
func read(t *testing.T, dir string) (string, error) {
	t.Helper()
	disk, err := OpenFiles(dir, hclog.NewNullLogger())
	if err != nil {
		return "", err
	}
	text := ""
	f, err := check(disk, Config{Dir: dir, Cluster: "id", Logger: slog.New(slog.DiscardHandler)})
	if err == nil {
		text, err = contents(f)
	}
	if cerr := disk.Close(); cerr != nil {
		t.Fatal(cerr)
	}
	return text, err
}

// wornDir is the directory of a node that has a log, a term, a vote and snapshots.
func wornDir(t *testing.T) string {
	t.Helper()
	c := newCluster(t, "a")
	c.tune = func(cfg *Config) { cfg.SnapshotThreshold, cfg.TrailingLogs = 40, 30 }
	c.start("a")
	for i := range 120 {
		c.propose("a", vhost(i))
		if i == 50 || i == 90 {
			if err := c.at("a").raft.Snapshot().Error(); err != nil {
				t.Fatal(err)
			}
		}
	}
	c.kill("a")
	return c.nodes["a"].dir
}

// TestAlteredBytesAreNoticed alters a byte at many places of each file that a node leaves behind: what it reads at its next start is what
// was written, or the start says that the file is damaged.
func TestAlteredBytesAreNoticed(t *testing.T) {
	dir := wornDir(t)
	want, err := read(t, dir)
	if err != nil || strings.Count(want, "\n") < 25 {
		t.Fatalf("undamaged: %v\n%s", err, want)
	}
	var names []string
	for _, pattern := range []string{"raft.db", "snapshots/*/meta.json", "snapshots/*/state.bin"} {
		found, _ := filepath.Glob(filepath.Join(dir, pattern))
		names = append(names, found...)
	}
	if len(names) != 5 {
		t.Fatalf("files %v", names)
	}
	noticed := map[string]int{}
	for _, name := range names {
		whole, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for at := 0; at < len(whole); at += 1 + len(whole)/50 {
			b := slices.Clone(whole)
			b[at] ^= 0x01
			if err := os.WriteFile(name, b, 0o600); err != nil {
				t.Fatal(err)
			}
			got, err := read(t, dir)
			var damage *DamageError
			switch {
			case errors.As(err, &damage):
				noticed[filepath.Base(name)]++
			case err != nil || got != want:
				t.Errorf("byte %d of %s altered: %v, and this is read:\n%.300s", at, name, err, firstDifference(got, want))
			}
			if err := os.WriteFile(name, whole, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	if noticed["raft.db"] < 2 || noticed["meta.json"] < 50 || noticed["state.bin"] < 50 {
		t.Errorf("noticed %v", noticed)
	}
}

// An entry whose mark is altered must not pass for one of an earlier version, which has no checksum.
func TestAlteredMarkIsNoticed(t *testing.T) {
	f := openDisk(t, t.TempDir())
	defer f.Close()
	var l raft.Log
	if err := errors.Join(f.StoreLog(&raft.Log{Index: 1, Data: []byte("entry")}), f.Disk.GetLog(1, &l)); err != nil {
		t.Fatal(err)
	}
	l.Extensions[1] ^= 0x01
	if err := f.Disk.StoreLog(&l); err != nil {
		t.Fatal(err)
	}
	if _, noticed := errors.AsType[*DamageError](f.GetLog(1, &l)); !noticed {
		t.Errorf("the entry is read as %+v", l)
	}
}

// The term and the vote are found by names and sizes that have no checksums.
func TestAlteredNamesAreNoticed(t *testing.T) {
	dir := wornDir(t)
	want, err := read(t, dir)
	name := filepath.Join(dir, "raft.db")
	whole, readErr := os.ReadFile(name)
	if err := errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	// Older pages have the bucket, too, so all are altered alike.
	parts := bytes.SplitAfter(whole, []byte(stableBucket))
	noticed := 0
	for at := -len(stableBucket); at < 200; at++ {
		b, end := slices.Clone(whole), 0
		for _, part := range parts[:len(parts)-1] {
			end += len(part)
			b[end+at] ^= 0x01
		}
		if err := os.WriteFile(name, b, 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := read(t, dir)
		if _, ok := errors.AsType[*DamageError](err); ok {
			noticed++
		} else if err != nil || got != want {
			t.Errorf("byte %d of the bucket altered: %v, and this is read:\n%.300s", at, err, firstDifference(got, want))
		}
	}
	if noticed < 100 {
		t.Errorf("%d changes were noticed", noticed)
	}
}

func TestVoteWithoutItsTermIsDamage(t *testing.T) {
	dir := t.TempDir()
	f := openDisk(t, dir)
	defer f.Close()
	f.checksummedOnly = true
	if err := errors.Join(f.SetUint64([]byte("CurrentTerm"), 2), f.Set([]byte("LastVoteCand"), []byte("a"))); err != nil {
		t.Fatal(err)
	}
	var damage *DamageError
	if _, err := check(f.Disk, Config{Dir: dir, Cluster: "id", HasChecksums: true}); !errors.As(err, &damage) || damage.What != "LastVoteTerm" {
		t.Errorf("error %v", err)
	}
}

func firstDifference(a, b string) string {
	x, y := strings.Split(a, "\n"), strings.Split(b, "\n")
	for i := range min(len(x), len(y)) {
		if x[i] != y[i] {
			return x[i] + "\nin the place of\n" + y[i]
		}
	}
	return fmt.Sprintf("%d lines, not %d", len(x), len(y))
}

// The term and the vote are put right from their copies, unless an earlier version, which knows no copies, may have written them.
func TestVoteIsRepaired(t *testing.T) {
	dir := wornDir(t)
	f := openDisk(t, dir)
	defer f.Close()
	key := []byte("CurrentTerm")
	term, err := f.GetUint64(key)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Disk.SetUint64(key, term-1); err != nil {
		t.Fatal(err)
	}
	if repaired, err := f.repairStable(false); err != nil || !slices.Equal(repaired, []string{"CurrentTerm"}) {
		t.Errorf("repaired %v, %v", repaired, err)
	}
	if now, err := f.GetUint64(key); now != term || err != nil {
		t.Errorf("term %d, %v; want %d", now, err, term)
	}
	if err := f.Disk.SetUint64(key, term+5); err != nil {
		t.Fatal(err)
	}
	for _, older := range []bool{true, false} {
		if repaired, err := f.repairStable(older); err != nil || len(repaired) > 0 {
			t.Errorf("repaired %v, %v", repaired, err)
		}
		if now, err := f.GetUint64(key); now != term+5 || err != nil {
			t.Errorf("term %d, %v; want %d", now, err, term+5)
		}
	}
}

// What an earlier version wrote is read, and it reads what this one writes.
func TestEarlierVersionsHaveNoSums(t *testing.T) {
	f := openDisk(t, t.TempDir())
	defer f.Close()
	old := raft.Log{Index: 1, Term: 1, Data: []byte("of before"), Extensions: []byte("x")}
	if err := f.Disk.StoreLog(&old); err != nil {
		t.Fatal(err)
	}
	now := raft.Log{Index: 2, Term: 1, Data: []byte("of today"), Extensions: []byte("y")}
	if err := f.StoreLog(&now); err != nil || string(now.Extensions) != "y" {
		t.Fatal(err, now)
	}
	var l raft.Log
	if err := f.GetLog(1, &l); err != nil || string(l.Data) != "of before" || string(l.Extensions) != "x" {
		t.Errorf("%v %+v", err, l)
	}
	if err := f.GetLog(2, &l); err != nil || string(l.Data) != "of today" || string(l.Extensions) != "y" {
		t.Errorf("%v %+v", err, l)
	}
	if err := f.Disk.GetLog(2, &l); err != nil || string(l.Data) != "of today" {
		t.Errorf("an earlier version reads %v %+v", err, l)
	}
	if err := f.StoreLog(&l); err != nil { // as a follower of it does
		t.Fatal(err)
	}
	if err := f.GetLog(2, &l); err != nil || string(l.Extensions) != "y" {
		t.Errorf("%v %+v", err, l)
	}
}

// A node whose files are damaged gets everything from the others once they are set aside; it must not forget its cluster meanwhile.
func TestDamagedNodeIsHealed(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.askEachOther()
	c.start("a", "b", "c")
	for i, n := range []string{"a", "b", "c"} {
		c.goUp(n, uint64(i+1))
	}
	c.propose("a", vhost(1))
	c.kill("b")
	disk := openDisk(t, c.nodes["b"].dir)
	if err := errors.Join(disk.Disk.Set(damagedMarkerKey, []byte("a test")), disk.Close()); err != nil {
		t.Fatal(err)
	}
	_, err := Open(Config{Dir: c.nodes["b"].dir, Self: "b", Addr: c.nodes["b"].addr, Stream: newTCP(t)})
	var damage *DamageError
	if !errors.As(err, &damage) || !strings.Contains(err.Error(), "a test") {
		t.Fatalf("opened: %v", err)
	}
	if _, err := SetAside(c.nodes["b"].dir); err != nil {
		t.Fatal(err)
	}
	c.start("b")
	c.goUp("b", 9)
	c.eventually("b votes again", func() bool { return c.votes("a") == "a b c" })
	c.sameEverywhere()
	c.at("b").View(func(st *state.State) {
		if _, ok := st.Vhost("v0001"); !ok {
			t.Error("b lacks what it had")
		}
	})
}
