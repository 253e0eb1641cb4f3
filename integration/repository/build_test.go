package repository

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// codeSettings finds the flags and variables that change what the Go compiler makes.
var codeSettings = regexp.MustCompile(`-(?:trimpath|gcflags|asmflags|pgo|tags|buildmode|race|cover)\b[^\s"]*|\b(?:CGO_ENABLED|GOEXPERIMENT)=\w*`)

func settingsIn(lines []string) []string {
	text := regexp.MustCompile(` *[:?+]?= *`).ReplaceAllString(strings.Join(lines, "\n"), "=")
	return slices.Sorted(slices.Values(codeSettings.FindAllString(text, -1)))
}

// Tests and benchmarks run the binary of `make`, and users get that of `make packages`.
func TestMakeAndPackagesCompileAlike(t *testing.T) {
	// These lines set a variable for the go command, or call `go build`.
	building := regexp.MustCompile(`\bexport \w+ *[:?+]?= |^GOFLAGS\b|\$\(GO\) build|\$\(BUILD\)`)
	var lines []string
	for _, name := range sources(t) {
		if name == "Makefile" || filepath.Ext(name) == ".mk" {
			lines = append(lines, captured(t, name, `(?m)^([^#\n]+)`)...)
		}
	}
	lines = slices.DeleteFunc(lines, func(line string) bool {
		return !building.MatchString(line) || strings.HasPrefix(line, "race") // the race detector needs a build of its own
	})
	made := settingsIn(lines)
	shipped := settingsIn(captured(t, "packaging/build/main.go", `(?ms)^func \(r release\) (?:compile|goCommand)\((.*?)^}`))
	if len(made) == 0 || !slices.Equal(made, shipped) {
		t.Errorf("make compiles with %q, and packaging/build with %q", made, shipped)
	}
}
