package broker

import (
	"log/slog"
	"syscall"
	"testing"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/base/must"
)

// Operators search for the lines that docs/reference/rules/failures.md quotes.

// recordLog has the node write to a log of its own from its next start on.
func (m *member) recordLog() *recordedLog {
	log := &recordedLog{}
	m.config.Log = slog.New(slog.NewTextHandler(log, nil))
	return log
}

func (l *recordedLog) awaitError(t *testing.T, message string) {
	t.Helper()
	until(t, "the log has the error "+message, func() bool { return l.count(`level=ERROR msg="`+message) > 0 })
}

func TestFullDiskIsLogged(t *testing.T) {
	onLoggedNode(t, "", func(t *testing.T, n *member, log *recordedLog) {
		c := n.client().declare("q", nil)
		c.publish("q", "1")
		n.disk.Fault(func(op memfs.Op) error {
			if op.Kind == memfs.OpWrite {
				return syscall.ENOSPC
			}
			return nil
		})
		confirm := c.send("q", "2")
		log.awaitError(t, "disk full: messages are refused until there is space")
		n.disk.Fault(nil)
		acked(t, confirm)
	})
}

func TestFailedDiskIsLogged(t *testing.T) {
	onLoggedNode(t, "", func(t *testing.T, n *member, log *recordedLog) {
		c := n.client().declare("q", nil)
		n.breakDisk()
		c.send("q", "1")
		log.awaitError(t, "this node's copies of queues are closed until its disk works again")
		n.disk.Fault(nil)
		until(t, "it is back", n.Ready)
	})
}

func TestUnreadableCopyIsLoggedAndCopiedAgain(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].client().declare("ha", nil).publish("ha", "1", "2")
		n[0].awaitMirrors("ha", 2)
		stopAll(n[2])
		s, err := store.Open(store.Options{Dir: "/data/queues", FS: n[2].Files(), Budget: 64 << 20, Log: slog.New(slog.DiscardHandler)})
		must.Succeed(t, err)
		q, _, err := s.Open(backingqueue.ID(n[0].queue("ha").ID), backingqueue.Options{Durable: true})
		must.Succeed(t, err)
		_, err = q.SetMeta([]byte("not the state of a copy"))
		must.Succeed(t, err)
		must.Succeed(t, q.Close())
		must.Succeed(t, s.Close())

		log := n[2].recordLog()
		startAll(n[2])
		log.awaitError(t, "this node's copy of the queue cannot be read")
		n[0].awaitMirrors("ha", 2)
		if !n[2].storage.Store().WasSetAside(backingqueue.ID(n[0].queue("ha").ID)) {
			t.Error("the copy was not set aside")
		}
		n[2].client().empties("ha", "1", "2")
	})
}
