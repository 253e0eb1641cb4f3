//go:build ci

package integration

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// Storage appliances and file managers add their own entries to every directory of a volume.
func TestForeignEntriesInTheDataDirectory(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	harness.DeclareQueue(t, c, 1, "orders")
	_, ch := harness.DialChannel(t, c, 1)
	harness.PublishNumbers(t, ch, "orders", 100)
	c.StopNode(1)
	dirs := []string{filepath.Join(c.DataDir(1), "queues", "queues", "77")} // a queue has a directory only once it has been paged out
	err := filepath.WalkDir(c.DataDir(1), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	})
	for _, dir := range dirs {
		for _, name := range []string{"@eaDir/meta.json", "lost+found", "old copies/x"} {
			err = errors.Join(err, os.MkdirAll(filepath.Join(dir, name), 0o700))
		}
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, ".DS_Store"), []byte("x"), 0o600), os.Symlink("nowhere", filepath.Join(dir, "#recycle")))
	}
	if err != nil {
		t.Fatal(err)
	}
	backup := c.Shell("bin/warren backup create " + filepath.Join(t.TempDir(), "backups") + " --from-data " + c.DataDir(1))
	if out, err := backup.CombinedOutput(); err != nil {
		t.Errorf("a backup from the data: %v\n%s", err, out)
	}
	c.StartNode(1)
	harness.CheckNumbers(t, c, "orders", 100, 0)
	if log := c.Log(1); strings.Contains(log, "level=ERROR") {
		t.Errorf("the log has an error:\n%s", log)
	}
}
