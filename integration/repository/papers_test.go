package repository

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// captured returns what the group of a pattern matches in a file of the sources, at least once.
func captured(t *testing.T, name, pattern string) (values []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", name))
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
		values = append(values, string(match[1]))
	}
	if len(values) == 0 {
		t.Fatalf("%s has nothing like %s", name, pattern)
	}
	return values
}

// The papers of a release agree with the version's number, and with the releases from which upgrades are tested.
func TestPapersNameTheVersion(t *testing.T) {
	version := strings.Join(captured(t, "ctl/command/version.go", `Version = "(.*)"`), " ")
	if !regexp.MustCompile(`^\d+\.\d+\.\d+$`).MatchString(version) {
		t.Fatalf("the Makefile would read the version %q", version)
	}
	if newest := captured(t, "CHANGELOG.md", `(?m)^## (.*)$`)[0]; newest != version {
		t.Errorf("the changelog begins with %s, and the version is %s", newest, version)
	}
	for name, pattern := range map[string]string{
		"packaging/helm/warren/Chart.yaml": `(?m)^(?:version|appVersion): (.*)$`,
		"packaging/kubernetes/warren.yaml": `(?:/version: "|image: "warren:)(.*)"`,
	} {
		for _, named := range captured(t, name, pattern) {
			if named != version {
				t.Errorf("%s names %s, and the version is %s; run make manifests", name, named, version)
			}
		}
	}
	if fixed := captured(t, "SECURITY.md", `\| (\d+\.\d+\.)x \| yes`)[0]; !strings.HasPrefix(version, fixed) {
		t.Errorf("SECURITY.md promises fixes for %sx, and the version is %s", fixed, version)
	}
	promised := captured(t, "docs/operating/upgrading.md", `can upgrade directly to this one is \S+, from commit (\w+)`)[0]
	if tested := captured(t, "integration/testdata/releases.txt", `(\S+)`)[0]; promised != tested {
		t.Errorf("the manual promises upgrades from %s, and the oldest that is tested is %s", promised, tested)
	}
}

// machineBound returns what holds on one machine only: somebody's own directory, or the place from which that machine
// gets its packages. Each pattern begins with a literal, which makes the search of all sources fast.
func machineBound(text []byte) string {
	patterns := []string{`"resolved": "https?:`}
	for _, top := range []string{"home", "Users", "root", `work\w*`} {
		patterns = append(patterns, "/"+top+`/[\w.-]+`)
	}
	for _, service := range []string{"proxy", "registry", "mirrors?", "deb", "pypi"} {
		patterns = append(patterns, service+`\.[a-z0-9-]+\.(?:org|com|net|io)\b`)
	}
	for _, pattern := range patterns {
		for _, at := range regexp.MustCompile(pattern).FindAllIndex(text, -1) {
			// A directory's name in the middle of a path is harmless.
			if text[at[0]] != '/' || at[0] == 0 || strings.ContainsRune(" \t\n\"'`=(:", rune(text[at[0]-1])) {
				return string(text[at[0]:at[1]])
			}
		}
	}
	return ""
}

func TestNoMachinePaths(t *testing.T) {
	for _, name := range sources(t) {
		if name == "integration/repository/papers_test.go" {
			continue // has the patterns and their examples
		}
		text, err := os.ReadFile(filepath.Join("../..", name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			t.Fatal(err)
		}
		if found := machineBound(text); found != "" {
			t.Errorf("%s names %q, which is of one machine only", name, found)
		}
	}
}

func TestMachinePathsAreSeen(t *testing.T) {
	for text, want := range map[string]bool{
		"cd /home/somebody/src":                    true,
		`dir := "/Users/somebody"`:                 true,
		"PATH=/workspace/bin":                      true,
		"https://registry.example.org/a":           true,
		`"resolved": "https://a.example/left.tgz"`: true,
		"$dir/home/.erlang.cookie":                 false,
		"/var/lib/warren/data":                     false,
		"REGISTRY=registry.example":                false,
	} {
		if got := machineBound([]byte(text)) != ""; got != want {
			t.Errorf("%q is taken as of one machine: %v, want %v", text, got, want)
		}
	}
}
