//go:build ci

package broker

import (
	"strings"
	"syscall"
	"testing"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/metadata/base/must"
)

func TestQuietNodeFindsThatItsDiskFails(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].client().declare("ha", nil).publish("ha", "1")
		n[0].awaitMirrors("ha", 2)
		must.Succeed(t, n[2].disk.MkdirAll("/data/raft"))
		for _, fault := range []struct {
			kind memfs.OpKind
			dir  string
			err  error
		}{
			{memfs.OpSync, "/data", syscall.EIO},
			{memfs.OpCreate, "/data/queues/journal", syscall.EROFS},
			{memfs.OpWrite, "/data/raft", syscall.EIO},
		} {
			n[2].refuse(fault.kind, fault.dir, fault.err)
			until(t, "the others go on without it", func() bool { return !n[0].sees(n[2]).Status.Up() && !n[2].Serving() })
			if trouble := n[2].DiskProblem(); !strings.Contains(trouble, fault.err.Error()) {
				t.Errorf("after %v in %s it says %q", fault.err, fault.dir, trouble)
			}
			n[2].disk.Fault(nil)
			until(t, "it is back", n[2].Ready)
			n[0].awaitMirrors("ha", 2)
		}
		n[2].client().empties("ha", "1")
	})
}
