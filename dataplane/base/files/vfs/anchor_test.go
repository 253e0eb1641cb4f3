package vfs

import (
	"errors"
	"io/fs"
	"os"
	"testing"
)

func TestAnchoredKnowsItsDirectory(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	root := t.TempDir() + "/data"
	must(os.MkdirAll(root+"/part", 0o700))
	a := Anchor(OS{}, root)
	must(a.Pin(".", "part", "absent"))
	defer a.Unpin()
	refuses := func(missing bool) {
		t.Helper()
		for _, err := range []error{a.Check(), a.MkdirAll(root + "/part/sub"), WriteFile(a, root+"/part/file", nil)} {
			var displaced *DisplacedError
			if !errors.As(err, &displaced) || displaced.Missing != missing || errors.Is(err, fs.ErrNotExist) {
				t.Fatalf("got %v", err)
			}
		}
	}
	must(os.Rename(root, root+".away"))
	refuses(true)
	must(os.MkdirAll(root+"/part", 0o700))
	refuses(false)
	must(os.RemoveAll(root))
	must(os.Rename(root+".away", root))
	must(a.Check())
	must(os.Remove(root + "/part"))
	must(os.Mkdir(root+"/part", 0o700)) // it would get the same inode number if that were free
	refuses(false)
}
