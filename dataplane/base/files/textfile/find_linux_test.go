package textfile

import (
	"errors"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

func TestClosedDirectoryIsNotEmpty(t *testing.T) {
	t.Chdir(tree(t))
	for _, mode := range []os.FileMode{0o000, 0o111, 0o444} {
		if err := os.Chmod("d", mode); err != nil {
			t.Fatal(err)
		}
		failure := make(chan error)
		go func() {
			runtime.LockOSThread()   // the thread ends with this goroutine
			_ = unix.Setfsuid(65534) // root ignores modes; for other users, the call does nothing
			_, err := Find("", "d/*.conf")
			failure <- err
		}()
		if err := <-failure; !errors.Is(err, os.ErrPermission) {
			t.Errorf("mode %v: got %v", mode, err)
		}
	}
	if err := os.Chmod("d", 0o755); err != nil {
		t.Fatal(err)
	}
}
