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

// During a backup by root, the owner of the backups puts a link to another directory in their place.
func TestOnlyTheOpenedDirectoryGoesToTheOwner(t *testing.T) {
	path, other, owner := t.TempDir()+"/backups", t.TempDir(), os.Geteuid()
	if owner == 0 {
		owner = 65534
	}
	d, err := OpenForWriting(path, true)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(d.Close(), os.Chown(d.join(formatFile), owner, -1), os.Mkdir(d.join(".snapshot"), 0o700)); err != nil {
		t.Fatal(err)
	}
	if d, err = OpenForWriting(path, false); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Rename(path, path+".moved"), os.Symlink(other, path), d.Close()); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]int{other: os.Geteuid(), path + ".moved/.snapshot": os.Geteuid(), path + ".moved/" + dataDir: owner} {
		about, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		if got := int(about.Sys().(*syscall.Stat_t).Uid); got != want {
			t.Errorf("%s belongs to user %d, want %d", name, got, want)
		}
	}
}
