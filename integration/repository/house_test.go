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
	"slices"
	"strings"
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
	cmd := exec.Command("go", "list", "-json=ImportPath,Imports,GoFiles,Doc", "./...")
	cmd.Dir = "../.."
	out, err := cmd.Output()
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

func under(path, dir string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }

// forbidden says why the design does not allow an import; the empty string means that it does.
func forbidden(from, to string) string {
	pure := []string{
		"warren/dataplane/gm", "warren/metadata/state", "warren/metadata/policy", "warren/metadata/placement",
		"warren/dataplane/exchange", "warren/dataplane/broker/declare", "warren/dataplane/broker/bridge/transfer", "warren/metadata/forecast",
		"warren/dataplane/exchange/loss",
	}
	timed := []string{"warren/dataplane/broker/queues/mastership"} // see TestClocksAreArguments
	servers := []string{"warren/dataplane/door/amqp", "warren/dataplane/door/amqp10", "warren/dataplane/door/stomp"}
	impure := []string{"net", "os", "time", "sync", "math/rand", "math/rand/v2", "log", "log/slog"}
	switch {
	case slices.Contains(pure, from) && slices.Contains(impure, to):
		return "a pure core does no I/O and reads no clock"
	case slices.Contains(timed, from) && slices.Contains(impure, to) && to != "time":
		return "a pure core does no I/O; the time is an argument"
	case from == "warren/integration/harness":
		return "" // it is a part of the tests
	case under(to, "warren/bench") && !under(from, "warren/bench") || under(to, "warren/integration") && !under(from, "warren/integration"):
		return "nobody imports bench or integration"
	case under(from, "warren/metadata") && (under(to, "warren/dataplane") || under(to, "warren/ctl")):
		return "the metadata plane knows neither the data plane nor the tools"
	case under(from, "warren/dataplane") && under(to, "warren/ctl"):
		return "the data plane does not know the tools"
	case under(from, "warren/dataplane") && !under(from, "warren/dataplane/broker") &&
		under(to, "warren/metadata") && to != "warren/metadata/state" && to != "warren/metadata/base/bounds" && to != "warren/metadata/base/clock":
		return "of the metadata plane the data plane sees only state's types, the limits and the times; broker alone sees all"
	case !under(from, "warren/dataplane/broker") && under(from, "warren/dataplane") && under(to, "warren/dataplane/broker"):
		return "broker stands on top of the data plane"
	case slices.Contains(servers, to) && under(from, "warren/dataplane") && !strings.HasSuffix(from, "test") &&
		from != "warren/dataplane/broker/clients":
		return "only the listeners know the servers of the protocols"
	case under(from, "warren/dataplane/message") && to == "warren/dataplane/door":
		return "a stored message does not depend on the clients' front"
	case to == "warren/ctl/command" && from != "warren/ctl/warren":
		return "the server does not import the command line tool: main alone knows both"
	case from != to && under(from, "warren/dataplane/broker") && to == "warren/dataplane/broker":
		return "broker assembles its parts; they do not know it"
	case from == "warren/metadata/state" && under(to, "warren") && to != "warren/metadata/policy" && to != "warren/metadata/placement" &&
		to != "warren/metadata/base/bounds" && to != "warren/metadata/base/clock":
		return "state imports policy, placement, bounds, clock, msgpack and nothing else"
	}
	return ""
}

func TestImportEdges(t *testing.T) {
	pkgs := listPackages(t)
	if len(pkgs) == 0 {
		t.Fatal("go list names no package")
	}
	for _, p := range pkgs {
		for _, to := range p.Imports {
			if why := forbidden(p.ImportPath, to); why != "" {
				t.Errorf("%s imports %s: %s", p.ImportPath, to, why)
			}
		}
	}
}

func TestForbiddenEdgesAreSeen(t *testing.T) {
	for _, e := range [][2]string{
		{"warren/dataplane/gm", "time"},
		{"warren/metadata/raftstore", "warren/dataplane/link"},
		{"warren/dataplane/mirror", "warren/metadata/raftstore"},
		{"warren/ctl/command", "warren/bench"},
		{"warren/dataplane/door/mqtt", "warren/dataplane/door/amqp"},
		{"warren/dataplane/link", "warren/dataplane/broker"},
		{"warren/dataplane/message/property", "warren/dataplane/door"},
		{"warren/ctl/server", "warren/ctl/command"},
		{"warren/dataplane/broker/declare", "warren/dataplane/broker"},
	} {
		if forbidden(e[0], e[1]) == "" {
			t.Errorf("edge %s → %s passes", e[0], e[1])
		}
	}
	if why := forbidden("warren/dataplane/broker", "warren/metadata/raftstore"); why != "" {
		t.Errorf("broker may import raftstore, got %q", why)
	}
}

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
