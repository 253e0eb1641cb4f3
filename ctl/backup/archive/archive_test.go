package archive

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/must"
)

func newDir(t *testing.T) *Dir {
	d, err := OpenForWriting(filepath.Join(t.TempDir(), "backups"), true)
	must.Succeed(t, err)
	t.Cleanup(func() { must.Succeed(t, d.Close()) })
	return d
}

// write stores a block of two messages in a file of its own, and returns the backup that has it beside the earlier blocks.
func write(t *testing.T, d *Dir, earlier ...Block) *Backup {
	id, err := d.NewID(time.Unix(0, 0)) // a clock that stands still
	must.Succeed(t, err)
	w := d.NewWriter(id, "cluster")
	block, err := w.Add(1, "term", snapshot.Block{Positions: snapshot.Between(1, 3), Data: []byte(id)})
	must.Succeed(t, err)
	_, err = w.Close()
	must.Succeed(t, err)
	return &Backup{ID: id, Definitions: []byte(`{"a":"<b>"}`), Queues: []Queue{{Name: Name{"/", "q"}, Blocks: append(earlier, block)}}}
}

func verify(t *testing.T, d *Dir) VerifyResult {
	found, err := d.Verify(t.Context(), func(_, _ int64) {})
	must.Succeed(t, err)
	return found
}

// Whatever happens to one file, it is named, and only a data file's own messages are lost.
func TestEveryDamageIsNamed(t *testing.T) {
	d := newDir(t)
	first := write(t, d)
	must.Succeed(t, d.Commit(first))
	second := write(t, d, first.Queues[0].Blocks...)
	must.Succeed(t, d.Commit(second))
	if found := verify(t, d); len(found.Damaged) > 0 || found.Backups != 2 || found.Files != 2 {
		t.Fatalf("whole backups: %+v", found)
	}
	data := "data/" + second.Queues[0].Blocks[1].File
	for _, file := range append(manifestFiles(second.ID), data, formatFile) {
		whole, err := os.ReadFile(d.join(file))
		must.Succeed(t, err)
		harms := [][]byte{nil, {}, whole[:len(whole)/2]}
		for at := 0; at < len(whole); at += 7 {
			if harmed := slices.Clone(whole); file != formatFile || at < 10 { // a greater number there is a newer format
				harmed[at] ^= 4
				harms = append(harms, harmed)
			}
		}
		for _, harmed := range harms {
			must.Succeed(t, os.Remove(d.join(file)))
			if harmed != nil {
				must.Succeed(t, os.WriteFile(d.join(file), harmed, 0o600))
			}
			found := verify(t, d)
			if len(found.Damaged) != 1 || !strings.Contains(found.Damaged[0].Error(), file) {
				t.Fatalf("%s as %q: %v", file, harmed, found.Damaged)
			}
			if len(found.Losses) > 0 && (file != data || !slices.Equal(found.Losses, []Loss{{second.ID, Name{"/", "q"}, 2}})) {
				t.Fatalf("%s as %q costs %v", file, harmed, found.Losses)
			}
			if b, _, err := d.Load(second.ID); err != nil || b.Messages() != 4 {
				t.Fatalf("%s as %q: the backup cannot be loaded: %v", file, harmed, err)
			}
			must.Succeed(t, os.WriteFile(d.join(file), whole, 0o600))
		}
	}
}

func TestDamageThatNoBackupNeedsIsALeftover(t *testing.T) {
	d := newDir(t)
	interrupted := write(t, d)
	must.Succeed(t, d.Commit(write(t, d)))
	file := d.join(dataDir, interrupted.Queues[0].Blocks[0].File)
	must.Succeed(t, errors.Join(os.Remove(file), os.WriteFile(file, []byte("rot"), 0o600)))
	if found := verify(t, d); len(found.Damaged) > 0 || len(found.Leftovers) != 1 {
		t.Errorf("verify finds %+v", found)
	}
}

func TestPruneKeepsTheLastBackupBeforeAStepBack(t *testing.T) {
	d := newDir(t)
	var ids []string
	for _, next := range []uint64{40, 50, 20, 60} {
		b := write(t, d)
		b.Queues[0].Next = next
		must.Succeed(t, d.Commit(b))
		ids = append(ids, b.ID)
	}
	p, err := d.Prune(1)
	must.Succeed(t, err)
	if !slices.Equal(p.Removed, []string{ids[2], ids[0]}) {
		t.Errorf("prune has removed %v of %v", p.Removed, ids)
	}
}

func TestPrune(t *testing.T) {
	d := newDir(t)
	add := func(change func(*Backup), earlier ...Block) *Backup {
		b := write(t, d, earlier...)
		change(b)
		must.Succeed(t, d.Commit(b))
		return b
	}
	partial := func(b *Backup) { b.Missing = []MissingQueue{{Reason: "down"}} }
	ofVHost := add(func(b *Backup) { b.VHosts = []string{"shop"} })
	old := add(func(*Backup) {})
	write(t, d) // interrupted, and overtaken
	complete := add(func(*Backup) {}, old.Queues[0].Blocks...)
	retried, newest := add(partial), add(partial)
	write(t, d) // interrupted

	reader, err := Open(d.path)
	must.Succeed(t, err)
	if _, err := d.Prune(1); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("prune beside a reader: %v", err)
	}
	must.Succeed(t, reader.Close())
	p, err := d.Prune(1)
	must.Succeed(t, err)
	ids, _ := d.IDs()
	if !slices.Equal(p.Removed, []string{old.ID}) || !slices.Equal(ids, []string{ofVHost.ID, complete.ID, retried.ID, newest.ID}) || p.Files != 1 {
		t.Errorf("pruned %+v, left %v", p, ids)
	}
	unfinished, _ := d.UnfinishedFiles()
	if found := verify(t, d); len(found.Damaged) > 0 || len(unfinished) != 1 {
		t.Errorf("after pruning: %+v, unfinished %v", found, unfinished)
	}
}

func TestPruneKeepsAllBesideAnUnreadableBackup(t *testing.T) {
	d := newDir(t)
	must.Succeed(t, d.Commit(write(t, d)))
	b := write(t, d)
	must.Succeed(t, d.Commit(b))
	for _, file := range manifestFiles(b.ID) {
		must.Succeed(t, os.Truncate(d.join(file), 10))
	}
	_, err := d.Prune(1)
	if sizes, _ := d.DataFiles(); !errors.As(err, new(*DamageError)) || len(sizes) != 2 {
		t.Errorf("prune: %v; files left: %v", err, sizes)
	}
}

func TestDirectoriesThatAreRefused(t *testing.T) {
	d, foreign, newer := newDir(t), t.TempDir(), t.TempDir()
	must.Succeed(t, os.MkdirAll(filepath.Join(foreign, tempDir, "somebody's"), 0o700))
	must.Succeed(t, os.WriteFile(filepath.Join(newer, formatFile), fmt.Appendf(nil, formatLine, Format+1), 0o600))
	lookalike := t.TempDir()
	must.Succeed(t, errors.Join(os.Mkdir(filepath.Join(lookalike, manifestDir), 0o700), os.Mkdir(filepath.Join(lookalike, tempDir), 0o700)))
	for path, want := range map[string]error{d.path: vfs.ErrLocked, foreign: ErrNoBackups, lookalike: ErrNoBackups, newer: ErrFormat} {
		if _, err := OpenForWriting(path, true); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestManifestNamesNoFileElsewhere(t *testing.T) {
	d := newDir(t)
	b := write(t, d)
	b.Queues[0].Blocks[0].File = b.ID + "/../../../other" + dataSuffix
	must.Succeed(t, d.Commit(b))
	if _, _, err := d.Load(b.ID); !errors.As(err, new(*DamageError)) {
		t.Errorf("load: %v", err)
	}
}

func TestNamesKeepTheirBytes(t *testing.T) {
	d := newDir(t)
	b := write(t, d)
	b.Queues[0].Name = Name{"/", "caf\xe9"}
	must.Succeed(t, d.Commit(b))
	loaded, _, err := d.Load(b.ID)
	must.Succeed(t, err)
	if loaded.Queues[0].Name != b.Queues[0].Name {
		t.Errorf("got %s", loaded.Queues[0].Name)
	}
}

func TestPruneKeepsTheLastBackupWithSomeMessagesOfAQueue(t *testing.T) {
	d := newDir(t)
	var ids []string
	for range 2 {
		partial := write(t, d)
		partial.Missing = []MissingQueue{{Name: partial.Queues[0].Name, Reason: "one message is damaged"}}
		must.Succeed(t, d.Commit(partial))
		ids = append(ids, partial.ID)
	}
	later := write(t, d)
	later.Queues[0].ID++
	must.Succeed(t, d.Commit(later))
	p, err := d.Prune(1)
	must.Succeed(t, err)
	if !slices.Equal(p.Removed, ids[:1]) || len(p.RetainedForQueues) != 1 || p.RetainedForQueues[0].ID != ids[1] {
		t.Errorf("of the partial backups %v, prune has made %+v", ids, p)
	}
}
