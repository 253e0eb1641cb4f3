package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

func TestRemoveAllBesideAClosedDirectory(t *testing.T) {
	for closed, succeeds := range map[string]bool{"raft/snapshots/@eaDir": true, "raft/snapshots/own": false} {
		top := t.TempDir()
		t.Chdir(top)
		err := errors.Join(os.MkdirAll(closed, 0o700), os.WriteFile(closed+"/x", nil, 0o600), os.WriteFile("raft/raft.db", nil, 0o600))
		for _, dir := range []string{".", "raft", "raft/snapshots"} {
			err = errors.Join(err, os.Chmod(dir, 0o777))
		}
		if err := errors.Join(err, os.Chmod(closed, 0)); err != nil {
			t.Fatal(err)
		}
		result := make(chan error)
		go func() {
			runtime.LockOSThread()   // the thread ends with this goroutine
			_ = unix.Setfsuid(65534) // root ignores modes; for other users, the call does nothing
			result <- OS{}.RemoveAll("raft")
		}()
		err = <-result
		names, _ := OS{}.ReadDir(".")
		if (err == nil) != succeeds || (len(names) == 0) != succeeds {
			t.Errorf("with %s: the error is %v, and %q are left", closed, err, names)
		}
		left, _ := filepath.Glob("*/snapshots/*")
		if len(left) != 1 {
			t.Fatalf("the closed directory must stay, but there are %q", left)
		}
		if err := os.Chmod(left[0], 0o700); err != nil { // for the removal of the temporary directory
			t.Fatal(err)
		}
	}
}
