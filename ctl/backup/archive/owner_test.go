package archive

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// A backup that root takes by hand must not stop the nightly job of another user. Without root, all files are the test's own anyway.
func TestNewFilesGoToTheOwnerOfTheBackups(t *testing.T) {
	path, owner := t.TempDir(), os.Geteuid()
	if owner == 0 {
		owner = 65534
	}
	d, err := OpenForWriting(path, true)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(d.Close(), os.Chown(d.join(formatFile), owner, -1)); err != nil {
		t.Fatal(err)
	}
	if d, err = OpenForWriting(path, false); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(d.writeFile(manifestDir+"/new", nil), d.Close()); err != nil {
		t.Fatal(err)
	}
	err = filepath.Walk(path, func(name string, about fs.FileInfo, err error) error {
		if err == nil && int(about.Sys().(*syscall.Stat_t).Uid) != owner {
			t.Errorf("%s does not belong to user %d", name, owner)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}
