package vfs

import (
	"errors"
	"io/fs"
	"os"
	"testing"

	"warren/metadata/base/must"
)

func TestAnchoredKnowsItsDirectory(t *testing.T) {
	root := t.TempDir() + "/data"
	must.Succeed(t, os.MkdirAll(root+"/part", 0o700))
	a := Anchor(OS{}, root)
	must.Succeed(t, a.Pin(".", "part", "absent"))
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
	must.Succeed(t, os.Rename(root, root+".away"))
	refuses(true)
	must.Succeed(t, os.MkdirAll(root+"/part", 0o700))
	refuses(false)
	must.Succeed(t, os.RemoveAll(root))
	must.Succeed(t, os.Rename(root+".away", root))
	must.Succeed(t, a.Check())
	must.Succeed(t, os.Remove(root+"/part"))
	must.Succeed(t, os.Mkdir(root+"/part", 0o700)) // it would get the same inode number if that were free
	refuses(false)
}
