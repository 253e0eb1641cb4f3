package broker

import (
	"errors"
	"fmt"
	"path"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker/host/alarms"
	"warren/dataplane/door/amqp/amqpclient"
)

// spoolMargin is how much free disk space above the limit of the disk alarm the spool leaves to the queues.
const spoolMargin = 256 << 20

// spool provides disk space for messages that shovels, federation links and slow clients have no memory for. Its files are unlinked at
// once, so none outlasts the process.
type spool struct {
	node *Node
	mu   vfs.DiskLock // guards the one name under which each file is created
}

// HasRoom implements amqpclient.Spool.
func (s *spool) HasRoom(bytes int64) bool {
	space, err := s.node.machine.Files().Space(s.node.cfg.DataDir)
	_, limit := s.node.Alarms.Limits()
	if err != nil {
		return false
	}
	needed := uint64(bytes) + alarms.Bytes(limit) + spoolMargin
	if space.Free > needed {
		return true
	}
	// The space of removed messages and deleted queues counts as free. CanSpare has the store give up as much as the bytes need.
	messages := s.node.storage.Store()
	return space.Free+uint64(messages.Kept().Bytes()) > needed && messages.CanSpare(bytes)
}

// Create implements amqpclient.Spool.
func (s *spool) Create() (amqpclient.SpoolFile, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	files, name := s.node.machine.Files(), path.Join(s.node.cfg.DataDir, "spool")
	_ = files.Remove(name) // A crash may have left the file. If it stays, Create fails.
	f, err := files.Create(name)
	if err != nil {
		return nil, fmt.Errorf("create a spool file: %w", err)
	}
	if err := files.Remove(name); err != nil {
		return nil, fmt.Errorf("unlink a spool file: %w", errors.Join(err, f.Close()))
	}
	return f, nil
}
