//go:build ci

package repository

import (
	"maps"
	"strings"
	"testing"

	"warren/integration/repository/references"
)

// TestReferencesNoticeRenames renames things in a copy of the repository's text.
func TestReferencesNoticeRenames(t *testing.T) {
	files := readTree(t)
	replace := func(file, old, now string) func(references.Tree) {
		return func(f references.Tree) {
			if !strings.Contains(f[file], old) {
				t.Fatalf("%s has no %q to rename", file, old)
			}
			f[file] = strings.Replace(f[file], old, now, 1)
		}
	}
	for name, c := range map[string]struct {
		rename func(references.Tree)
		want   string
	}{
		"page": {func(f references.Tree) {
			f[references.Design+"ring.md"] = f[references.Rules]
			delete(f, references.Rules)
		}, "no page gm.md"},
		"rule":    {replace(references.Rules, "### R9 ", "### R12 "), "R9 is no rule"},
		"section": {replace(references.Design+"metadata.md", "## Promotion\n", "## Succession\n"), "Promotion"},
		"test":    {replace("dataplane/gm/gmtest/mutation_ci_test.go", "func TestMutations(", "func TestBroken("), "no test TestMutations"},
		"report":  {replace(references.Reports, "| B47 |", "| B99 |"), "B47 is no entry"},
	} {
		t.Run(name, func(t *testing.T) {
			renamed := maps.Clone(files)
			c.rename(renamed)
			if problems := strings.Join(renamed.Problems(), "\n"); !strings.Contains(problems, c.want) {
				t.Errorf("nobody misses what was renamed (%s): %q", c.want, problems)
			}
		})
	}
}
