package simulation

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The package comment is the map of this folder.
func TestPackageCommentFitsTheFiles(t *testing.T) {
	content, err := os.ReadFile("doc.go")
	must(t, err)
	text := strings.Join(strings.Fields(strings.ReplaceAll(string(content), "//", "")), " ")

	named := regexp.MustCompile(`[\w*]+\.go\b|\w+_\*|testdata/[\w.]*\w`).FindAllString(text, -1)
	for _, pattern := range named {
		if files, err := filepath.Glob(pattern); err != nil || len(files) == 0 {
			t.Errorf("doc.go names %s, which does not exist", pattern)
		}
	}
	files, err := filepath.Glob("*.go")
	must(t, err)
	for _, file := range files {
		if file != "doc.go" && !strings.HasSuffix(file, "_test.go") && !slices.Contains(named, file) {
			t.Errorf("%s is missing from the list of files in doc.go", file)
		}
	}
	for _, mention := range regexp.MustCompile(`(\w+) \((\w+\.go)\)`).FindAllStringSubmatch(text, -1) {
		name, file := mention[1], mention[2]
		source, _ := os.ReadFile(file) // a missing file is reported above
		if !regexp.MustCompile(`(?m)^(func (\(.*?\) )?|type |var |\t)` + name + `(\(| +[=\w])`).Match(source) {
			t.Errorf("doc.go says that %s declares %s, which it does not", file, name)
		}
	}
}
