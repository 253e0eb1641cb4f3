package archive

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
)

const (
	// StandbyFile marks the directory of a standby, and holds the standby's state. Unlike all other files, it is overwritten.
	StandbyFile = "standby.json"
	// reserveFile reserves disk space for StandbyFile, so that a full disk does not prevent a take-over.
	reserveFile  = "RESERVE"
	reserveBytes = 64 << 10
	// sweepTime is how long a reader waits for a Sweep.
	sweepTime = 5 * time.Second
)

// IsStandby reports whether the directory belongs to a standby, whose follower keeps replacing the backup in it.
func (d *Dir) IsStandby() bool {
	_, err := os.Stat(d.join(StandbyFile))
	return err == nil
}

// RefuseStandby returns an error for a standby's directory. Commands that add or remove backups call it, because only the follower may do
// that there.
func (d *Dir) RefuseStandby() error {
	if d.IsStandby() {
		return fmt.Errorf("%s is a standby's, which keeps only its last cut, and %w; name another", d.path, ErrNoBackups)
	}
	return nil
}

// WriteStandby replaces StandbyFile. If that fails and the record is urgent, it deletes reserveFile to make room and tries again.
func (d *Dir) WriteStandby(record []byte, urgent bool) error {
	err := d.writeFile(StandbyFile, record)
	if err != nil && urgent && os.Remove(d.join(reserveFile)) == nil {
		err = d.writeFile(StandbyFile, record)
	}
	if err != nil {
		return fmt.Errorf("write to %s: %w", d.path, err)
	}
	if _, err := os.Stat(d.join(reserveFile)); err != nil && !urgent {
		_ = d.writeFile(reserveFile, make([]byte, reserveBytes)) // the next call tries again
	}
	return vfs.OS{}.SyncDir(d.path)
}

// SameAs reports whether two backups differ only in when they were made.
func (b *Backup) SameAs(other *Backup) bool {
	twin := *b
	twin.ID, twin.Finished, twin.Verified, twin.Clocks = other.ID, other.Finished, other.Verified, other.Clocks
	one, err := json.Marshal(twin)
	two, otherErr := json.Marshal(other)
	return err == nil && otherErr == nil && bytes.Equal(one, two) && b.Clocks.agreeWith(other.Clocks)
}

// ObsoletedBytes returns how many bytes of the blocks that the backup earlier has written are not used by b. earlier may be nil.
func (b *Backup) ObsoletedBytes(earlier *Backup) (bytes int64) {
	if earlier == nil {
		return 0
	}
	own := func(of *Backup) (n int64) {
		for i := range of.Queues {
			for _, block := range of.Queues[i].Blocks {
				if strings.HasPrefix(block.File, earlier.ID) {
					n += int64(block.Size)
				}
			}
		}
		return n
	}
	return own(earlier) - own(b)
}

// IsFull reports whether an error means that the disk has no room.
func IsFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// DropUnfinished removes the files of interrupted backups, except the useful ones.
func (d *Dir) DropUnfinished(useful map[string]bool) error {
	files, err := d.UnfinishedFiles()
	for _, name := range files {
		if !useful[name] {
			err = errors.Join(err, os.Remove(d.join(dataDir, name)))
			d.trust.forget(name)
		}
	}
	return err
}
