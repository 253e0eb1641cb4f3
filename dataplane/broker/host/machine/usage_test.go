package machine

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/prometheus/procfs"
)

func TestOpenFiles(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "7", "fd")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, to := range map[string]string{"0": "/dev/null", "1": "socket:[17]", "2": "socket:[18]", "3": "pipe:[19]"} {
		if err := os.Symlink(to, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	proc, err := procfs.NewFS(root)
	if err != nil {
		t.Fatal(err)
	}
	process, err := proc.Proc(7)
	if err != nil {
		t.Fatal(err)
	}
	if files, sockets := openFiles(process); files != 4 || sockets != 2 {
		t.Errorf("got %d files, %d sockets", files, sockets)
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if files, sockets := openFiles(process); files != 0 || sockets != 0 {
		t.Errorf("without the directory: got %d files, %d sockets", files, sockets)
	}
}
