// Package recorded compares what the code offers with files of the repository: the generated lists of the manual, and the names that
// releases have promised.
package recorded

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Environment variables that have tests write the files instead of failing.
const (
	writeDocs  = "WARREN_WRITE_DOCS"
	writeNames = "WARREN_WRITE_NAMES"
)

// Section checks that a page has text between the lines "<!-- name -->" and "<!-- end -->". `make docs` writes it there.
func Section(t testing.TB, page, name, text string) {
	t.Helper()
	content, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	begin, end := "<!-- "+name+" -->\n", "<!-- end -->\n"
	before, rest, opened := strings.Cut(string(content), begin)
	now, after, closed := strings.Cut(rest, end)
	switch want := "\n" + strings.TrimSpace(text) + "\n\n"; {
	case !opened || !closed:
		t.Fatalf("%s has no section between %q and %q", page, begin, end)
	case now == want:
	case os.Getenv(writeDocs) == "":
		t.Errorf("the %s in %s are not those of the code; run make docs", name, page)
	default:
		if err := os.WriteFile(page, []byte(before+begin+want+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// Row is a row of a Markdown table.
func Row(cells ...string) string {
	row := "|"
	for _, cell := range cells {
		row += " " + strings.ReplaceAll(cell, "|", `\|`) + " |"
	}
	return row + "\n"
}

// Header is the first two rows of a Markdown table.
func Header(cells ...string) string {
	return Row(cells...) + "|" + strings.Repeat(" --- |", len(cells)) + "\n"
}

// OnlyGrows checks that names has every line of file. `make record-names` adds the new names to the file, and never removes one.
func OnlyGrows(t testing.TB, file string, names []string) {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(content)) {
		if name := strings.TrimSuffix(line, "\n"); !slices.Contains(names, name) {
			t.Errorf("%q is gone, but users of a release may rely on it (%s)", name, file)
		}
	}
	if os.Getenv(writeNames) == "" || t.Failed() {
		return
	}
	sorted := slices.Compact(slices.Sorted(slices.Values(names)))
	if err := os.WriteFile(file, []byte(strings.Join(sorted, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}
