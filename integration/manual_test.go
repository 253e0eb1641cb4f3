package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// procedure names a block of commands or settings in the manual: by its page, its heading, and its number below that heading.
type procedure struct {
	page, heading string
	number        int
}

// procedurePages are the pages whose blocks TestProcedures and the tests of the packages run.
var procedurePages = []string{
	"install.md", "operating/cluster.md", "operating/monitoring.md", "operating/recovery.md", "operating/restart.md",
	"operating/upgrading.md",
}

// procedures reads all blocks of procedurePages. The pages of a folder count as one, under the folder's name.
func procedures(t *testing.T) map[procedure]string {
	t.Helper()
	all := map[procedure]string{}
	for _, page := range procedurePages {
		text, err := os.ReadFile(filepath.Join("..", "docs", page))
		if err != nil {
			t.Fatal(err)
		}
		part, _, _ := strings.Cut(page, "/")
		at, inBlock := procedure{page: part}, false
		for line := range strings.Lines(string(text)) {
			switch {
			case strings.HasPrefix(strings.TrimSpace(line), "```"):
				if inBlock {
					at.number++
				}
				inBlock = !inBlock
			case inBlock:
				all[at] += line
			case strings.HasPrefix(line, "## "):
				at.heading, at.number = strings.TrimSpace(line[3:]), 0
			}
		}
	}
	return all
}

// TestEveryProcedureHasATest: TestProcedures or the tests of the packages read each block from its page and run it.
func TestEveryProcedureHasATest(t *testing.T) {
	tested := map[procedure]bool{}
	for _, tests := range []struct{ files, call, page string }{
		{"procedures_ci_test.go", `operations\(`, "operating"},
		{"procedures_ci_test.go", `install\(`, "install.md"},
		{"../packaging/test/*_test.go", `block\([\w.]+, `, "install.md"},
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
				tested[procedure{tests.page, m[1], number}] = true
			}
		}
	}
	all := procedures(t)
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

func (p procedure) String() string {
	return fmt.Sprintf("block %d below %q in docs/%s", p.number, p.heading, p.page)
}
