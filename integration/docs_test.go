package integration

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// namedTests is how many tests a page names; that they exist is checked by TestReferences.
func namedTests(t *testing.T, page string) int {
	t.Helper()
	doc, err := os.ReadFile(filepath.Join("..", "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	return len(regexp.MustCompile("`Test\\w+`").FindAll(doc, -1))
}

// TestFieldReportsNameTests: docs/field-reports.md has all reports, and names tests for them.
func TestFieldReportsNameTests(t *testing.T) {
	doc, err := os.ReadFile(filepath.Join("..", "docs", "field-reports.md"))
	if err != nil {
		t.Fatal(err)
	}
	if named := namedTests(t, "field-reports.md"); named < 50 || bytes.Count(doc, []byte("\n| B")) < 47 {
		t.Errorf("docs/field-reports.md has %d lines and names %d tests", bytes.Count(doc, []byte("\n| B")), named)
	}
}

func TestOperatorsPagesNameNoTests(t *testing.T) {
	pages, err := filepath.Glob(filepath.Join("..", "docs", "*.md"))
	if err != nil || len(pages) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	for _, path := range pages {
		page := filepath.Base(path)
		if page == "testing.md" || page == "field-reports.md" {
			continue
		}
		if named := namedTests(t, page); named > 0 {
			t.Errorf("docs/%s names %d tests, which are of no use to an operator", page, named)
		}
	}
}
