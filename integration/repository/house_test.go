package repository

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
)

const maxFileLines = 600

// listedPackage is the part of `go list -json` that the import rules and the map of packages need.
type listedPackage struct {
	ImportPath string
	Imports    []string
	GoFiles    []string
	Doc        string // the first sentence of its comment
}

func listPackages(t *testing.T) []listedPackage {
	t.Helper()
	out, err := goList()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var pkgs []listedPackage
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listedPackage
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return pkgs
		} else if err != nil {
			t.Fatalf("decode go list: %v", err)
		}
		pkgs = append(pkgs, p)
	}
}

// goList runs go list once for all tests.
var goList = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("go", "list", "-C", "../..", "-json=ImportPath,Imports,GoFiles,Doc", "./...").Output()
})

// TestClocksAreArguments: cores that decide by the time do not read it.
func TestClocksAreArguments(t *testing.T) {
	clocks := regexp.MustCompile(`time\.(Now|Since|Until|Sleep|After|AfterFunc|Tick|NewTimer|NewTicker)\(`)
	seen := 0
	goFiles(t, func(path string, src []byte) {
		if filepath.ToSlash(filepath.Dir(path)) != "../../dataplane/broker/queues/mastership" || strings.HasSuffix(path, "_test.go") {
			return
		}
		seen++
		if at := clocks.Find(src); at != nil {
			t.Errorf("%s calls %s)", path, at)
		}
	})
	if seen == 0 {
		t.Error("there are no such cores")
	}
}

// goFiles walks the module's own Go files.
func goFiles(t *testing.T, visit func(path string, src []byte)) {
	t.Helper()
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (strings.HasPrefix(d.Name(), ".") && d.Name() != "..") {
			return filepath.SkipDir
		}
		if d.IsDir() || !strings.HasSuffix(path, ".go") {
			return nil
		}
		src, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		visit(path, src)
		return nil
	})
	if err != nil {
		t.Fatalf("walk the module: %v", err)
	}
}

// What peers and tools send is decoded by link.Unmarshal, which never trusts a length prefix.
func TestClaimsAreNotBelieved(t *testing.T) {
	goFiles(t, func(path string, src []byte) {
		if !strings.HasSuffix(path, "_test.go") && bytes.Contains(src, []byte("= msgpack.Unmarshal(")) {
			t.Errorf("%s decodes with msgpack.Unmarshal", path)
		}
	})
}

// Only package rwlock notices a nested read.
func TestReadWriteLocksAreChecked(t *testing.T) {
	plain := regexp.MustCompile(`(?m)^[^/\n]*\bsync\.RWMutex\b`)
	product := regexp.MustCompile(`^\.\./\.\./(ctl|dataplane|metadata)/`)
	goFiles(t, func(path string, src []byte) {
		checked := product.MatchString(path) && !strings.HasSuffix(path, "_test.go") && filepath.Base(path) != "rwlock.go"
		if checked && plain.Match(src) {
			t.Errorf("%s has a sync.RWMutex; use rwlock.Mutex", path)
		}
	})
}

// Operators search logs by their keys: one name for each thing.
func TestLogKeys(t *testing.T) {
	others := regexp.MustCompile(`\.(?:Info|Warn|Error|Debug)\("[^\n]*"(err|why)", `)
	goFiles(t, func(path string, src []byte) {
		if m := others.FindSubmatch(src); m != nil {
			t.Errorf("%s logs with the key %q; the keys are error and reason", path, m[1])
		}
	})
}

func generated(src []byte) bool {
	line, _ := bufio.NewReader(bytes.NewReader(src)).ReadString('\n')
	return strings.HasPrefix(line, "// Code generated ")
}

func TestSizes(t *testing.T) {
	goFiles(t, func(path string, src []byte) {
		if generated(src) {
			return
		}
		if n := bytes.Count(src, []byte{'\n'}); n > maxFileLines {
			t.Errorf("%s has %d lines, more than %d: does it hold two things?", path, n, maxFileLines)
		}
	})
}

func TestEveryPackageIsDocumented(t *testing.T) {
	for _, p := range listPackages(t) {
		dir := filepath.Join("../..", filepath.FromSlash(strings.TrimPrefix(p.ImportPath, "warren/")))
		documented := false
		for _, name := range p.GoFiles {
			f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, name), nil, parser.ParseComments|parser.PackageClauseOnly)
			if err != nil {
				t.Fatalf("parse %s: %v", name, err)
			}
			documented = documented || f.Doc != nil
		}
		if !documented && len(p.GoFiles) > 0 {
			t.Errorf("package %s has no package documentation", p.ImportPath)
		}
	}
}
