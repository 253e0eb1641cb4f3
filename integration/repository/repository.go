// Package repository finds the repository's files for tests. Its own tests are the rules of the repository: imports, sizes,
// references, and the papers of a release.
package repository

import (
	"os"
	"path/filepath"
	"testing"
)

// Path joins names to the repository's root, in whichever folder the test runs.
func Path(t testing.TB, names ...string) string {
	t.Helper()
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return filepath.Join(dir, filepath.Join(names...))
		}
	}
	t.Fatalf("no go.mod is found above the working directory: %v", err)
	return ""
}
