//go:build soak

package upgrade

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"warren/integration/cluster"
)

// TestUpgradeOnFullDisk mounts a disk for each release, so it needs root.
func TestUpgradeOnFullDisk(t *testing.T) {
	for _, release := range releases(t) {
		t.Run(release, func(t *testing.T) { conversionOnFullDisk(t, build(t, release)) })
	}
}

// conversionOnFullDisk starts this build on an old node's directory whose disk has no free block. Consumers get all messages.
func conversionOnFullDisk(t *testing.T, old string) {
	disk := t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "mount", "-t", "tmpfs", "-o", "size=512m", "tmpfs", disk).CombinedOutput(); err != nil {
		t.Fatalf("mount a small disk, which needs root: %v\n%s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", "--lazy", disk).CombinedOutput(); err != nil {
			t.Errorf("unmount the small disk: %v\n%s", err, out)
		}
	})
	c := cluster.Prepare(t, 1)
	c.Configure(1, "")
	if err := os.Symlink(disk, c.DataDir(1)); err != nil {
		t.Fatal(err)
	}
	install(c, old, 1)
	c.StartNode(1)
	storeDefinitions(t, c)
	storeMessages(t, c)
	c.StopNode(1)
	const spare = 4 << 20
	if err := os.WriteFile(filepath.Join(disk, "spare"), make([]byte, spare), 0o600); err != nil {
		t.Fatal(err)
	}
	fill(t, filepath.Join(disk, "filler"))
	install(c, cluster.Binary(t), 1)
	if _, err := os.Stat(filepath.Join(disk, "queues", "RESERVED")); err != nil { // the first releases have kept no space for a start
		if out := c.StartFails(1); !strings.Contains(out, "no space left on device") {
			t.Errorf("the start does not name the cause: %s", out)
		}
		if err := os.Remove(filepath.Join(disk, "spare")); err != nil {
			t.Fatal(err)
		}
	}
	c.StartNode(1)
	awaitStored(t, c)
	takeAllStored(t, c, 1)
}

// fill writes a file until its disk is full.
func fill(t *testing.T, path string) {
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for block := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(block)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
}
