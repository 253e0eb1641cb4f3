package repository

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"testing"

	"warren/integration/repository/references"
)

func readTree(t *testing.T) references.Tree {
	t.Helper()
	files := references.Tree{}
	for _, name := range sources(t) {
		if ext := path.Ext(name); ext != ".go" && ext != ".md" {
			files[name] = ""
			continue
		}
		b, err := os.ReadFile(filepath.Join("../..", name))
		if errors.Is(err, fs.ErrNotExist) {
			continue // deleted, and not committed yet
		} else if err != nil {
			t.Fatalf("read %s: %v", name, err)
		}
		files[name] = string(b)
	}
	return files
}

// TestReferences: each page, section, rule, package and test that a comment or a page names exists.
func TestReferences(t *testing.T) {
	for _, problem := range readTree(t).Problems() {
		t.Error(problem)
	}
}
