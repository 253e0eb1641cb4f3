package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"warren/dataplane/base/files/vfs"
)

// AsOwner runs a command that changes the data directory of a stopped node. If root runs it, the new files are given to the directory's
// owner afterwards, because the node could not open root's files. Root does not switch to the owner's identity instead, because the owner
// of a container's volume often cannot reach it from the host. Other users are refused, since they cannot give files away.
func AsOwner(path string, change func() error) error {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return change()
	} else if err != nil {
		return fmt.Errorf("find the owner of the data directory: %w", err)
	}
	owner := info.Sys().(*syscall.Stat_t)
	switch self := os.Geteuid(); {
	// The second case is a volume of root's to which the node writes through its group.
	case self == int(owner.Uid), self != 0 && owner.Uid == 0:
		return change()
	case self != 0:
		return fmt.Errorf("data directory %s belongs to user %d: run the command as that user, or as root", path, owner.Uid)
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return fmt.Errorf("open the data directory: %w", err)
	}
	defer root.Close()
	if opened, err := root.Stat("."); err != nil || !os.SameFile(info, opened) {
		return fmt.Errorf("data directory %s was replaced while the command started; run the command again", path)
	}
	err = change()
	if fault := vfs.ChownRootFiles(root, int(owner.Uid), int(owner.Gid)); fault != nil {
		fault = fmt.Errorf("give the files back to their owner: %w; before you start the node, run: chown -R %d:%d %s",
			fault, owner.Uid, owner.Gid, path)
		return errors.Join(err, fault)
	}
	return err
}
