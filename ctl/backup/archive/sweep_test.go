package archive

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/message"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/must"
)

// purgedStandby returns a standby's directory with two cuts. The first has 10 small messages of the queue "purged" in one file with 2 MB of
// the queue "consumed". In the second both queues are empty.
func purgedStandby(t *testing.T) (d *Dir, first *Backup, o SweepOptions) {
	d = newDir(t)
	cut := func(fill bool) *Backup {
		id, err := d.NewID(time.Unix(0, 0))
		must.Succeed(t, err)
		b, w := &Backup{ID: id, KeepDeleted: day, Definitions: []byte(`{"queues":[]}`)}, d.NewWriter(id, "cluster")
		for i, name := range []string{"purged", "consumed"} {
			q := Queue{Name: Name{"/", name}, ID: uint64(i + 1), Next: 11}
			if fill {
				block := snapshot.Block{Positions: snapshot.Between(1, 11)}
				for position := range uint64(10) {
					block.Data = snapshot.AppendRecord(block.Data, position+1, &message.Message{Body: make([]byte, 10+i*200_000)})
				}
				stored, err := w.Add(q.ID, "", block)
				must.Succeed(t, err)
				q.Blocks = []Block{stored}
			} else if name == "purged" {
				q.PurgedAt = 100
			}
			b.Queues = append(b.Queues, q)
		}
		_, err = w.Close()
		must.Succeed(t, errors.Join(err, d.Commit(b)))
		return b
	}
	first = cut(true)
	noFates := func(context.Context, []*Queue) ([]admin.QueueFate, error) { return nil, nil }
	return d, first, SweepOptions{Cuts: []string{cut(false).ID}, FatesOf: noFates, Compact: true}
}

func sweep(t *testing.T, s *Sweeper, d *Dir, o SweepOptions) SweepResult {
	t.Helper()
	r, err := s.Sweep(t.Context(), d, o)
	must.Succeed(t, err)
	if found := verify(t, d); len(found.Damaged)+len(found.Leftovers) > 0 {
		t.Fatalf("after a sweep, verify finds %+v", found)
	}
	return r
}

func dataBytes(t *testing.T, d *Dir) (total int64) {
	sizes, err := d.DataFiles()
	must.Succeed(t, err)
	for _, size := range sizes {
		total += size
	}
	return total
}

func wantPurgedPart(t *testing.T, d *Dir, id string) {
	t.Helper()
	for _, file := range manifestFiles(id) {
		part, err := d.loadFile(id, file)
		must.Succeed(t, err)
		if !part.IsKeptPart() || part.Complete() || len(part.Queues) != 1 || part.Messages() != 10 || len(part.Definitions) < 10 {
			t.Fatalf("%s is %+v", file, part)
		}
	}
	if unfinished, _ := d.UnfinishedFiles(); len(unfinished) > 0 || dataBytes(t, d) > 2000 {
		t.Errorf("the data files have %d bytes, and %v count as unfinished", dataBytes(t, d), unfinished)
	}
}

func TestSweepKeepsOnlyTheBytesOfTheAffectedQueue(t *testing.T) {
	d, first, o := purgedStandby(t)
	o.MaxBytes = new(int64(10_000)) // less than the file in which the messages are at first
	var s Sweeper
	for range 3 {
		sweep(t, &s, d, o)
		wantPurgedPart(t, d, first.ID)
	}
	o.Now = 100 + 24*3600*1000
	if r := sweep(t, new(Sweeper), d, o); len(r.GivenUp) > 0 || dataBytes(t, d) > 0 {
		t.Errorf("a day later the sweep gives %+v, and leaves %d bytes", r, dataBytes(t, d))
	}
}

func TestSweepCompletesAnInterruptedOne(t *testing.T) {
	d, first, o := purgedStandby(t)
	whole, err := os.ReadFile(d.join(manifestFiles(first.ID)[0]))
	must.Succeed(t, err)
	o.Compact = false
	sweep(t, new(Sweeper), d, o)
	must.Succeed(t, os.WriteFile(d.join(manifestFiles(first.ID)[0]), whole, 0o600)) // only the second copy was replaced
	o.Compact = true
	sweep(t, new(Sweeper), d, o)
	wantPurgedPart(t, d, first.ID)
}

func TestSweepChangesNothingInDoubt(t *testing.T) {
	d, first, o := purgedStandby(t)
	reader, err := Open(d.path)
	must.Succeed(t, err)
	var s Sweeper
	if _, err := s.Sweep(t.Context(), d, o); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("beside a reader, the sweep gives %v", err)
	}
	must.Succeed(t, reader.Close())
	silent := o
	silent.FatesOf = func(context.Context, []*Queue) ([]admin.QueueFate, error) { return nil, os.ErrDeadlineExceeded }
	if _, err := s.Sweep(t.Context(), d, silent); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("without an answer of the primary, the sweep gives %v", err)
	}
	if b, _, err := d.Load(first.ID); err != nil || b.Messages() != 20 {
		t.Fatalf("the earlier cut is %+v: %v", b, err)
	}
	sweep(t, &s, d, o)
	wantPurgedPart(t, d, first.ID)
}

func TestSweepNamesWhatItGivesUp(t *testing.T) {
	for name, change := range map[string]func(*SweepOptions){
		"no share":  func(o *SweepOptions) { o.MaxBytes = new(int64(0)) },
		"full disk": func(o *SweepOptions) { o.MakeRoom = true },
	} {
		d, first, o := purgedStandby(t)
		var s Sweeper
		sweep(t, &s, d, o)
		change(&o)
		r := sweep(t, &s, d, o)
		if ids, _ := d.IDs(); len(r.GivenUp) != 1 || r.GivenUp[0].ID != first.ID || !slices.Equal(ids, o.Cuts) || len(s.Parts()) > 0 {
			t.Errorf("%s: the sweep gives %+v, and leaves %v", name, r, ids)
		}
	}
}

func TestSweepOutlivesADamagedPart(t *testing.T) {
	d, first, o := purgedStandby(t)
	for _, file := range manifestFiles(first.ID) {
		must.Succeed(t, os.Truncate(d.join(file), 10))
	}
	if r := sweep(t, new(Sweeper), d, o); len(r.Unreadable) != 1 {
		t.Errorf("the sweep gives %+v", r)
	}
}

func TestReleaseRemovesOnlyKeptParts(t *testing.T) {
	d, first, o := purgedStandby(t)
	sweep(t, new(Sweeper), d, o)
	if _, err := d.Release(o.Cuts[0]); !errors.Is(err, ErrNotKept) {
		t.Errorf("the release of the last cut gives %v", err)
	}
	released, err := d.Release("")
	must.Succeed(t, err)
	if ids, _ := d.IDs(); len(released) != 1 || released[0].ID != first.ID || !slices.Equal(ids, o.Cuts) || dataBytes(t, d) > 0 {
		t.Errorf("the release gives %v, and leaves %v with %d bytes", released, ids, dataBytes(t, d))
	}
}
