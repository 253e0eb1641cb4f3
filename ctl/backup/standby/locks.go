package standby

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
	"warren/metadata/base/retry"
)

// The follower (warren standby follow) and a take-over (warren standby promote) each lock a file in the standby's directory for as long as
// they run. The follower closes the directory while the take-over's file is locked.
const (
	followerLock     = ".follow"
	promoteLock      = ".promote"
	lockPollInterval = 100 * time.Millisecond
)

// lock locks one of the lock files until the result is closed. It tries a few times, because the function locked takes the
// lock for an instant. Error: vfs.ErrLocked.
func lock(ctx context.Context, dir, name string) (*os.File, error) {
	if err := checkOwner(dir, os.Geteuid()); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock the standby's directory: %w", err)
	}
	for range 3 {
		if err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err == nil {
			return f, nil
		}
		retry.Sleep(ctx, lockPollInterval/3)
	}
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = fmt.Errorf("%w: another warren standby %s is running there", vfs.ErrLocked, name[1:])
	}
	return nil, errors.Join(fmt.Errorf("%s: %w", dir, err), f.Close())
}

// checkOwner refuses to run as a user whose files the follower could not read. A network share may map all files to one owner, so it
// compares the owner of a new file with that of the follower's lock file.
func checkOwner(dir string, user int) error {
	var theirs, own unix.Stat_t
	if unix.Stat(filepath.Join(dir, followerLock), &theirs) != nil || int(theirs.Uid) == user {
		return nil
	}
	probe, err := os.CreateTemp(dir, ".owner-")
	if err == nil {
		err = errors.Join(unix.Fstat(int(probe.Fd()), &own), probe.Close(), os.Remove(probe.Name()))
	}
	sameOwner := err == nil && own.Uid == theirs.Uid
	undecided := err != nil && !errors.Is(err, fs.ErrPermission) // a full disk must not stop a take-over
	if sameOwner || undecided {
		return nil
	}
	return refuse("the follower of %s runs as another user, and could not read what this one writes; run the command with sudo -u '#%d'",
		dir, theirs.Uid)
}

// locked reports whether a process holds one of the lock files.
func locked(dir, name string) bool {
	f, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		return false
	}
	defer f.Close()
	return errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB), unix.EWOULDBLOCK)
}

// awaitPromotion waits until a take-over runs or, if running is false, until none does. It returns false if ctx has ended.
func awaitPromotion(ctx context.Context, dir string, running bool) bool {
	for locked(dir, promoteLock) != running && retry.Sleep(ctx, lockPollInterval) {
	}
	return ctx.Err() == nil
}
