package repository

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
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

func TestOperatorsPagesNameNoTests(t *testing.T) {
	for page := range UsersPages(t) {
		if named := namedTests(t, filepath.Join("../..", "docs", page)); named > 0 {
			t.Errorf("docs/%s names %d tests, which are of no use to an operator", page, named)
		}
	}
}

// A section of a guide is read in one go; the reference is for looking things up.
func TestManualStaysShort(t *testing.T) {
	const mostInSection = 700
	for page, text := range UsersPages(t) {
		if under(page, "reference") || page == "known-limits.md" {
			continue
		}
		for section := range strings.SplitSeq(text, "\n##") {
			if words := len(strings.Fields(section)); words > mostInSection {
				t.Errorf("docs/%s: the section %.30q has %d words, and may have %d", page, section, words, mostInSection)
			}
		}
	}
}

func TestKnownLimitsAreNumberedThrough(t *testing.T) {
	for i, number := range captured(t, "docs/known-limits.md", `(?m)^(\d+)\. `) {
		if number != strconv.Itoa(i+1) {
			t.Fatalf("known limit %d has the number %s", i+1, number)
		}
	}
}
