package broker

import (
	"strings"
	"syscall"
	"testing"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/broker/host/alarms"
	"warren/metadata/base/must"
)

// refuse has the operations of one kind fail below a directory.
func (m *member) refuse(kind memfs.OpKind, dir string, err error) {
	m.disk.Fault(func(op memfs.Op) error {
		if op.Kind == kind && strings.HasPrefix(op.Path, dir) {
			return err
		}
		return nil
	})
}

func TestDiskWithoutInodesOrQuotaRaisesTheAlarm(t *testing.T) {
	withComputers(t, 2, "disk_free_limit.absolute = 10MB", func(t *testing.T, n []*member) {
		n[1].disk.Limit(256 << 20) // the node probes its quota by writing a share of the disk, which is slow on a large one
		startAll(n...)
		for kind, err := range map[memfs.OpKind]error{memfs.OpCreate: syscall.ENOSPC, memfs.OpWrite: syscall.EDQUOT} {
			n[1].refuse(kind, "/data", err)
			until(t, "the other node has the alarm", func() bool { return n[0].Alarms.All() == alarms.Disk })
			if n[1].ProbeDisk(t.Context()) == nil || !n[1].Serving() {
				t.Errorf("after %v it has to fail the proof, and go on serving consumers", err)
			}
			n[1].disk.Fault(nil)
			until(t, "the alarm is over", func() bool { return n[0].Alarms.All() == 0 })
		}
	})
}

func TestLackOfDescriptorsIsNoFaultOfTheDisk(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		n[0].refuse(memfs.OpCreate, "/data", syscall.EMFILE)
		must.Succeed(t, n[0].ProbeDisk(t.Context()))
		n[0].disk.Fault(nil)
	})
}
