package archive

import (
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"warren/metadata/base/must"
)

// reopen forgets what the directory has checked, as the next command does.
func reopen(t *testing.T, d *Dir) *Dir {
	other, err := Open(d.path)
	must.Succeed(t, err)
	must.Succeed(t, other.Close())
	return other
}

func harm(t *testing.T, d *Dir, b Block) {
	f, err := os.OpenFile(d.join(dataDir, b.File), os.O_WRONLY, 0)
	must.Succeed(t, err)
	_, err = f.WriteAt([]byte("rot"), b.Offset)
	must.Succeed(t, errors.Join(err, f.Close()))
}

// A file that rots leaves no trace in the file system. Here its stamp is taken after the damage.
func TestAStampHoldsForAWhile(t *testing.T) {
	d := newDir(t)
	b := write(t, d)
	block := b.Queues[0].Blocks[0]
	harm(t, d, block)
	must.Succeed(t, d.Commit(b))
	later := time.Now().Add(time.Second)
	must.Succeed(t, os.Chtimes(d.join(manifestFiles(b.ID)[0]), later, later))
	fresh := b.Verified[block.File]
	check := func(stamp VerificationStamp) error {
		next := reopen(t, d)
		b.Verified[block.File] = stamp
		next.AdoptStamps(b)
		return next.Check(block, VerificationTTL)
	}
	if err := check(fresh); err != nil {
		t.Errorf("a file with a fresh stamp was read: %v", err)
	}
	for name, change := range map[string]func(*VerificationStamp){
		"old":             func(s *VerificationStamp) { s.At = s.At.Add(-VerificationTTL) },
		"from the future": func(s *VerificationStamp) { s.At = s.At.Add(time.Hour) },
		"of another file": func(s *VerificationStamp) { s.Inode++ },
		"before a write":  func(s *VerificationStamp) { s.Changed-- },
	} {
		now, err := fileStateOf(d.join(dataDir, block.File))
		must.Succeed(t, err)
		stamp := VerificationStamp{fresh.At, now}
		change(&stamp)
		if !errors.As(check(stamp), new(*DamageError)) {
			t.Errorf("a stamp that is %s is believed", name)
		}
	}
	for deadline := time.Now().Add(5 * time.Second); check(fresh) == nil; { // until the file system's clock has ticked
		verify(t, d)
		if time.Now().After(deadline) {
			t.Fatal("a stamp is believed after verify has found the damage")
		}
	}
}

func TestPruneCountsOnlyWhatCanBeRestored(t *testing.T) {
	down := func(_ *testing.T, _ *Dir, b *Backup) {
		b.Queues, b.Missing = nil, []MissingQueue{{Name: Name{"/", "q"}, Reason: "down"}}
	}
	anew := func(_ *testing.T, _ *Dir, b *Backup) { b.Queues[0].ID = 2 }
	empty := func(_ *testing.T, _ *Dir, b *Backup) { b.Queues[0].Blocks = nil }
	whole := func(*testing.T, *Dir, *Backup) {}
	gone := func(t *testing.T, d *Dir, b *Backup) {
		must.Succeed(t, os.Remove(d.join(dataDir, b.Queues[0].Blocks[0].File)))
	}
	successor := func(_ *testing.T, _ *Dir, b *Backup) { b.Cluster = "new" }
	type nights = []func(*testing.T, *Dir, *Backup)
	for name, c := range map[string]struct {
		nights    nights
		retention Retention
		kept      []int
	}{
		"retries":               {nights{whole, whole, whole, down, down, down, whole}, Retention{Keep: 3}, []int{1, 2, 3, 4, 5, 6}},
		"old partial ones":      {nights{down, whole, down, whole}, Retention{Keep: 1}, []int{3}},
		"a lost queue":          {nights{whole, whole, down, anew, anew}, Retention{Keep: 1}, []int{1, 4}},
		"a lost queue, dropped": {nights{whole, whole, down, anew, anew}, Retention{Keep: 1, DropLostQueues: true}, []int{4}},
		"an emptied queue":      {nights{whole, empty, anew}, Retention{Keep: 1}, []int{2}},
		"a damaged backup":      {nights{whole, whole, gone}, Retention{Keep: 1}, []int{1, 2}},
		"a successor":           {nights{whole, whole, successor, successor}, Retention{Keep: 1}, []int{1, 3}},
		"a dropped cluster":     {nights{successor, whole, successor}, Retention{Keep: 5, DropCluster: "new"}, []int{1}},
	} {
		d := newDir(t)
		var want []string
		for i, night := range c.nights {
			b := write(t, d)
			night(t, d, b)
			must.Succeed(t, d.Commit(b))
			if slices.Contains(c.kept, i) {
				want = append(want, b.ID)
			}
		}
		_, err := d.PruneTo(c.retention)
		must.Succeed(t, err)
		if got, _ := d.IDs(); !slices.Equal(got, want) {
			t.Errorf("%s: kept %v, want %v", name, got, want)
		}
	}
}

// An operator has brought the wrong file back, which is whole in itself.
func TestAFileMustHaveTheBlocksOfTheManifest(t *testing.T) {
	d := newDir(t)
	block := write(t, d).Queues[0].Blocks[0]
	must.Succeed(t, reopen(t, d).Check(block, VerificationTTL))
	block.CRC++
	next := reopen(t, d)
	if err := next.Check(block, VerificationTTL); !errors.Is(err, errOtherFile) || len(next.trust.stamps) > 0 {
		t.Errorf("a file with other blocks is taken for whole: %v", err)
	}
}
