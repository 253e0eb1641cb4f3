package store

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"warren/dataplane/base/files/vfs"
	"warren/metadata/base/must"
)

// refusalCountingDisk counts the writes of the journal that find no room.
type refusalCountingDisk struct {
	vfs.FS
	refused *atomic.Int64
}

type refusalCountingFile struct {
	vfs.File
	refused *atomic.Int64
}

func (d refusalCountingDisk) Create(path string) (vfs.File, error) {
	f, err := d.FS.Create(path)
	if err != nil || !strings.Contains(path, ".journal") {
		return f, err
	}
	return refusalCountingFile{f, d.refused}, nil
}

func (f refusalCountingFile) WriteAt(b []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(b, off)
	if vfs.IsDiskFull(err) {
		f.refused.Add(1)
	}
	return n, err
}

// Another program has filled the disk. Each refusal makes the journal write its whole batch again, and the other program may take any
// room that the batch leaves over.
func TestRefusedWriteGetsWhatItLacksFromTheReserve(t *testing.T) {
	for name, c := range map[string]struct{ size, free int64 }{
		"a small batch":             {10_000, 0},
		"a large batch":             {200_000, 0},
		"a batch that fits in part": {200_000, 150_000},
		"a message in a lane":       {900_000, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, _ := smallDisk(t)
			refused := &atomic.Int64{}
			r.o.FS, r.o.LargeMessage = refusalCountingDisk{r.fs, refused}, 500_000
			r.restart()
			q, _ := r.open(1)
			r.flush()
			synctest.Wait()
			r.s.work.Lock()
			defer r.s.work.Unlock()
			r.s.space.left.Store(0) // so that the journal allocates nothing ahead in its next file
			must.Succeed(r.t, r.s.j.RotateAndFlush())
			must.Succeed(r.t, r.s.measure())
			synctest.Wait()
			r.leave(c.free)
			r.fill(q, 1, 1, int(c.size))
			r.flush()
			floor := r.s.space.floor
			released := floor - sizeOf(r.fs, r.s.dir(reserveFile))
			if n := refused.Load(); n == 0 || n > 4 || released > c.size-c.free+3*floor/reserveSteps {
				t.Errorf("%s: %d writes were refused, and %d bytes of the reserve were released", name, n, released)
			}
		})
	}
}
