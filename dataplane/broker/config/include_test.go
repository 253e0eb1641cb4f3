package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLimitsOfIncludedFiles(t *testing.T) {
	dir := t.TempDir()
	for name, tc := range map[string]struct{ main, part, want string }{
		"most":      {strings.Repeat("include part\n", 256), "heartbeat = 2", "<nil>"},
		"too many":  {strings.Repeat("include part\n", 257), "heartbeat = 2", "more than 256 files are included"},
		"too large": {"include part", strings.Repeat("#", 1<<20+1), "the limit is 1048576"},
	} {
		for file, text := range map[string]string{"main": tc.main, "part": tc.part} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if _, _, err := Load(filepath.Join(dir, "main")); !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%s: got %.200v, want %q", name, err, tc.want)
		}
	}
}
