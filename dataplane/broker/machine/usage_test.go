package machine

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOpenFiles(t *testing.T) {
	dir := t.TempDir()
	for name, to := range map[string]string{"0": "/dev/null", "1": "socket:[17]", "2": "socket:[18]", "3": "pipe:[19]"} {
		if err := os.Symlink(to, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	if files, sockets := openFiles(dir); files != 4 || sockets != 2 {
		t.Errorf("got %d files, %d sockets", files, sockets)
	}
	if files, sockets := openFiles(filepath.Join(dir, "none")); files != 0 || sockets != 0 {
		t.Errorf("without /proc: got %d files, %d sockets", files, sockets)
	}
}
