package broker

import (
	"strings"
	"syscall"
	"testing"

	"warren/dataplane/broker/alarms"
	"warren/dataplane/vfs"
)

// refuse has the operations of one kind fail below a directory.
func (m *member) refuse(kind vfs.OpKind, dir string, err error) {
	m.disk.Fault(func(op vfs.Op) error {
		if op.Kind == kind && strings.HasPrefix(op.Path, dir) {
			return err
		}
		return nil
	})
}

func TestQuietNodeFindsThatItsDiskFails(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].client().declare("ha", nil).publish("ha", "1")
		n[0].awaitMirrors("ha", 2)
		check(t, n[2].disk.MkdirAll("/data/raft"))
		for _, fault := range []struct {
			kind vfs.OpKind
			dir  string
			err  error
		}{
			{vfs.OpSync, "/data", syscall.EIO},
			{vfs.OpCreate, "/data/queues/journal", syscall.EROFS},
			{vfs.OpWrite, "/data/raft", syscall.EIO},
		} {
			n[2].refuse(fault.kind, fault.dir, fault.err)
			until(t, "the others go on without it", func() bool { return !n[0].sees(n[2]).Status.Up() && !n[2].Serving() })
			if trouble := n[2].DiskTrouble(); !strings.Contains(trouble, fault.err.Error()) {
				t.Errorf("after %v in %s it says %q", fault.err, fault.dir, trouble)
			}
			n[2].disk.Fault(nil)
			until(t, "it is back", n[2].Ready)
			n[0].awaitMirrors("ha", 2)
		}
		n[2].client().empties("ha", "1")
	})
}

func TestDiskWithoutInodesOrQuotaRaisesTheAlarm(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		for kind, err := range map[vfs.OpKind]error{vfs.OpCreate: syscall.ENOSPC, vfs.OpWrite: syscall.EDQUOT} {
			n[1].refuse(kind, "/data", err)
			until(t, "the other node has the alarm", func() bool { return n[0].Alarms.All() == alarms.Disk })
			if n[1].ProveDisk(t.Context()) == nil || !n[1].Serving() {
				t.Errorf("after %v it has to fail the proof, and go on serving consumers", err)
			}
			n[1].disk.Fault(nil)
			until(t, "the alarm is over", func() bool { return n[0].Alarms.All() == 0 })
		}
	})
}

func TestLackOfDescriptorsIsNoFaultOfTheDisk(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		n[0].refuse(vfs.OpCreate, "/data", syscall.EMFILE)
		check(t, n[0].ProveDisk(t.Context()))
		n[0].disk.Fault(nil)
	})
}
