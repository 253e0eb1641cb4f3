package repository

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// UsersPages are the texts of the manual by their paths below docs, without the pages for contributors.
func UsersPages(t *testing.T) map[string]string {
	t.Helper()
	docs, pages := os.DirFS(Path(t, "docs")), map[string]string{}
	err := fs.WalkDir(docs, ".", func(name string, _ fs.DirEntry, err error) error {
		if name == "design" || name == "decisions" {
			return fs.SkipDir
		}
		if err != nil || filepath.Ext(name) != ".md" || name == "testing.md" {
			return err
		}
		text, err := fs.ReadFile(docs, name)
		pages[name] = string(text)
		return err
	})
	if err != nil || len(pages) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	return pages
}

// Procedure names a block of commands or settings in the manual: by its page, its heading, and its number below that heading.
type Procedure struct {
	Page, Heading string
	Number        int
}

// ProcedurePages are the pages whose blocks TestProcedures and the tests of the packages run.
var ProcedurePages = []string{
	"install.md", "operating/cluster.md", "operating/monitoring.md", "operating/recovery.md", "operating/restart.md",
	"operating/upgrading.md",
}

// Procedures reads all blocks of procedurePages. The pages of a folder count as one, under the folder's name.
func Procedures(t *testing.T) map[Procedure]string {
	t.Helper()
	all := map[Procedure]string{}
	for _, page := range ProcedurePages {
		text, err := os.ReadFile(Path(t, "docs", page))
		if err != nil {
			t.Fatal(err)
		}
		part, _, _ := strings.Cut(page, "/")
		at, inBlock := Procedure{Page: part}, false
		for line := range strings.Lines(string(text)) {
			switch {
			case strings.HasPrefix(strings.TrimSpace(line), "```"):
				if inBlock {
					at.Number++
				}
				inBlock = !inBlock
			case inBlock:
				all[at] += line
			case strings.HasPrefix(line, "## "):
				at.Heading, at.Number = strings.TrimSpace(line[3:]), 0
			}
		}
	}
	return all
}

func (p Procedure) String() string {
	return fmt.Sprintf("block %d below %q in docs/%s", p.Number, p.Heading, p.Page)
}
