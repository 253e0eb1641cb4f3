package store

import (
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/metadata/base/must"
)

// Publishers that wait because transient messages found no room on the disk go on once there is room, even if no client does anything.
func TestPagerTriesAgainAfterAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Options{Budget: 100_000})
		q, _ := r.open(1)
		r.fs.Fault(func(op memfs.Op) error {
			if op.Kind == memfs.OpWrite && strings.HasSuffix(op.Path, ".transient") {
				return unix.ENOSPC
			}
			return nil
		})
		for seq := uint64(1); seq <= 300; seq++ {
			e := testEntry(seq, 1000)
			e.Message.Persistent = false
			_, err := q.Append(e)
			must.Succeed(r.t, err)
		}
		r.flush()
		synctest.Wait()
		if r.s.Backpressure() == nil || !r.s.IsOverloaded() {
			t.Fatal("publishers are not held while nothing can be paged out")
		}
		r.fs.Fault(nil)
		_, err := r.s.Usage()
		must.Succeed(r.t, err)
		synctest.Wait()
		if r.s.Backpressure() != nil || r.s.IsOverloaded() {
			t.Errorf("the disk has room, but publishers are still held, with %d bytes in memory", r.s.BodyBytes())
		}
	})
}
