package integration

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// namedTests is how many tests a page names; that they exist is checked by TestReferences.
func namedTests(t *testing.T, path string) int {
	t.Helper()
	doc, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return len(regexp.MustCompile("`Test\\w+`").FindAll(doc, -1))
}

// TestFieldReportsNameTests: field-reports.md has all reports, and names tests for them.
func TestFieldReportsNameTests(t *testing.T) {
	doc, err := os.ReadFile("field-reports.md")
	if err != nil {
		t.Fatal(err)
	}
	if named := namedTests(t, "field-reports.md"); named < 50 || bytes.Count(doc, []byte("\n| B")) < 47 {
		t.Errorf("field-reports.md has %d lines and names %d tests", bytes.Count(doc, []byte("\n| B")), named)
	}
}

func TestOperatorsPagesNameNoTests(t *testing.T) {
	pages, err := filepath.Glob(filepath.Join("..", "docs", "*.md"))
	if err != nil || len(pages) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	for _, path := range pages {
		page := filepath.Base(path)
		if page == "testing.md" {
			continue
		}
		if named := namedTests(t, path); named > 0 {
			t.Errorf("docs/%s names %d tests, which are of no use to an operator", page, named)
		}
	}
}
