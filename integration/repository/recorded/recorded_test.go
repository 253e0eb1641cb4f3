package recorded

import (
	"os"
	"path/filepath"
	"testing"
)

// verdict notes a failure instead of failing the test.
type verdict struct {
	testing.TB
	failed bool
}

func (v *verdict) Errorf(string, ...any) { v.failed = true }
func (v *verdict) Failed() bool          { return v.failed }

func TestFilesAreComparedAndWritten(t *testing.T) {
	const page = "a\n<!-- list -->\n\nold\n\n<!-- end -->\nb\n"
	names := func(all ...string) func(testing.TB, string) {
		return func(t testing.TB, f string) { OnlyGrows(t, f, all) }
	}
	section := func(text string) func(testing.TB, string) {
		return func(t testing.TB, f string) { Section(t, f, "list", text) }
	}
	for name, tc := range map[string]struct {
		before, write string
		check         func(testing.TB, string)
		fails         bool
		after         string
	}{
		"a new name":           {"b\n", "", names("b", "a"), false, "b\n"},
		"a new name, recorded": {"b\n", "1", names("b", "a", "b"), false, "a\nb\n"},
		"a name is gone":       {"a\nb\n", "1", names("a"), true, "a\nb\n"},
		"a current page":       {page, "", section("old"), false, page},
		"a stale page":         {page, "", section("new"), true, page},
		"a page is written":    {page, "1", section("new"), false, "a\n<!-- list -->\n\nnew\n\n<!-- end -->\nb\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(writeDocs, tc.write)
			t.Setenv(writeNames, tc.write)
			file := filepath.Join(t.TempDir(), "file")
			if err := os.WriteFile(file, []byte(tc.before), 0o600); err != nil {
				t.Fatal(err)
			}
			v := &verdict{TB: t}
			tc.check(v, file)
			if after, err := os.ReadFile(file); v.failed != tc.fails || string(after) != tc.after {
				t.Errorf("failed %t, file %q (%v); want %t, %q", v.failed, after, err, tc.fails, tc.after)
			}
		})
	}
}
