package probe

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestSpaceOfOwnFiles(t *testing.T) {
	dir := t.TempDir()
	own := []string{dir, filepath.Join(dir, "no log")}
	before, _ := diskUsage(t.Context(), own)
	if err := os.WriteFile(filepath.Join(dir, "messages"), slices.Repeat([]byte("m"), 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	if after, err := diskUsage(t.Context(), own); err != nil || after <= before {
		t.Errorf("the files take %d bytes, and took %d: %v", after, before, err)
	}
}
