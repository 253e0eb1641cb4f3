package archive

import (
	"errors"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"warren/metadata/base/must"
)

// commitOnDays commits a backup for each of the given days of a year long ago, and returns the IDs.
func commitOnDays(t *testing.T, d *Dir, days ...int) (ids []string) {
	for _, day := range days {
		b := write(t, d)
		b.Finished = time.Date(2001, time.January, day, 0, 0, 0, 0, time.UTC)
		must.Succeed(t, d.Commit(b))
		ids = append(ids, b.ID)
	}
	return ids
}

func TestKeepForCountsBackFromTheNewestBackup(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		retention Retention
		kept      int
	}{
		{Retention{Keep: 1}, 1},
		{Retention{Keep: 1, KeepFor: 10 * day}, 3},
		{Retention{Keep: 1, KeepFor: 10*day - time.Second}, 2},
		{Retention{Keep: 4, KeepFor: day}, 4},
	} {
		d := newDir(t)
		ids := commitOnDays(t, d, 1, 5, 10, 15, 20)
		_, err := d.PruneTo(c.retention)
		must.Succeed(t, err)
		if left, _ := d.IDs(); !slices.Equal(left, ids[len(ids)-c.kept:]) {
			t.Errorf("%+v leaves %v of %v, want the last %d", c.retention, left, ids, c.kept)
		}
	}
}

func TestPrunedBackupsAreThoseThatPruneHasRemoved(t *testing.T) {
	d := newDir(t)
	ids := commitOnDays(t, d, 1, 2, 3, 4)
	want := Pruned{}
	for _, id := range ids[:2] {
		want[id] = must.Value(d.ReadManifest(id))(t).Sum()
	}
	for _, keep := range []int{3, 2} {
		_, err := d.Prune(keep)
		must.Succeed(t, errors.Join(err, d.Close())) // Close releases the lock for the next prune
	}
	must.Succeed(t, d.recordPruned(Pruned{ids[2]: ""})) // a prune that was killed before it removed anything
	for _, file := range manifestFiles(ids[3]) {
		must.Succeed(t, os.Remove(d.join(file)))
	}
	pruned, err := d.Pruned()
	must.Succeed(t, err)
	if !maps.Equal(pruned, want) {
		t.Errorf("the pruned backups are %v, want %v", pruned, want)
	}
}

func TestPruneMakesRoomAlthoughItCannotRecordThat(t *testing.T) {
	d := newDir(t)
	ids := commitOnDays(t, d, 1, 2)
	must.Succeed(t, os.Remove(d.join(tempDir))) // no file can be written
	_, err := d.Prune(1)
	if left, _ := d.IDs(); err == nil || !slices.Equal(left, ids[1:]) {
		t.Errorf("prune leaves %v of %v, with the error %v", left, ids, err)
	}
}

func TestMisspeltURLDoesNotBecomeADirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, path := range []string{"s3://bucket/w", "s3:/bucket/w", "s3:bucket", "host:/backups"} {
		if _, err := OpenForWriting(path, true); !errors.Is(err, ErrURL) {
			t.Errorf("%s is opened with the error %v", path, err)
		}
	}
	for _, path := range []string{"./s3:/bucket", "02:30/w", "s3"} {
		must.Succeed(t, must.Value(OpenForWriting(path, true))(t).Close())
	}
}
