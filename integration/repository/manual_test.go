package repository

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
)

// TestEveryProcedureHasATest: TestProcedures or the tests of the packages read each block from its page and run it.
func TestEveryProcedureHasATest(t *testing.T) {
	tested := map[Procedure]bool{}
	for _, tests := range []struct{ files, call, page string }{
		{"../procedures_ci_test.go", `operations\(`, "operating"},
		{"../procedures_ci_test.go", `install\(`, "install.md"},
		{"../../packaging/test/*_test.go", `block\([\w.]+, `, "install.md"},
	} {
		files, err := filepath.Glob(tests.files)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range regexp.MustCompile(tests.call+`"([^"]+)", (\d+)\)`).FindAllStringSubmatch(string(source), -1) {
				number, _ := strconv.Atoi(m[2])
				tested[Procedure{tests.page, m[1], number}] = true
			}
		}
	}
	all := Procedures(t)
	for p, text := range all {
		if !tested[p] {
			t.Errorf("no test runs %s:\n%s", p, text)
		}
	}
	for p := range tested {
		if all[p] == "" {
			t.Errorf("a test runs %s, which does not exist", p)
		}
	}
}
