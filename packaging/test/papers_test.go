package test

import (
	"debug/buildinfo"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// unpacked runs a script that puts files of dist into $1, and returns that directory.
func unpacked(t *testing.T, script string) string {
	t.Helper()
	dir := t.TempDir()
	do(t, "sh", "-ec", "cd "+dist+"; "+script, "sh", dir)
	return dir
}

// shares are the directories "share" of the archive and of Debian's package. TestRedHat looks at the other package.
func shares(t *testing.T) []string {
	t.Helper()
	return []string{
		filepath.Join(filepath.Dir(binary(t)), "..", "share"),
		unpacked(t, `dpkg-deb --extract warren_*_amd64.deb "$1"`) + "/usr/share",
	}
}

// Each module of the binary has its licence in the list of components, and its text beside the binary.
func TestLicences(t *testing.T) {
	info, err := buildinfo.ReadFile(binary(t))
	if err != nil {
		t.Fatal(err)
	}
	modules := []string{"std@" + strings.TrimPrefix(info.GoVersion, "go")}
	for _, m := range info.Deps {
		modules = append(modules, m.Path+"@"+m.Version)
	}
	var bill struct {
		Components []struct {
			Name, Version string
			Licenses      []struct{ License struct{ ID string } }
		}
	}
	if err := json.Unmarshal([]byte(do(t, "sh", "-c", "cat "+dist+"/warren-*-sbom.cdx.json")), &bill); err != nil {
		t.Fatal(err)
	}
	named := map[string]string{}
	for _, c := range bill.Components {
		for _, l := range c.Licenses {
			named[c.Name+"@"+c.Version] += l.License.ID
		}
	}
	for _, m := range modules {
		if named[m] == "" || strings.HasPrefix(m, "github.com/hashicorp/raft@") && named[m] != "MPL-2.0" {
			t.Errorf("the list of components gives %s the licence %q", m, named[m])
		}
	}
	image := unpacked(t, `tar -xf warren-*-image-linux-amd64.tar -C "$1"; cd "$1"
		tar -xzf "$(sed 's/.*"Layers":\["\([^"]*\)".*/\1/' manifest.json)" usr/share`)
	for _, share := range append(shares(t), image+"/usr/share") {
		if read(t, share+"/doc/warren/LICENSE") != read(t, "../../LICENSE") {
			t.Errorf("%s lacks Warren's licence", share)
		}
		notices := read(t, share+"/doc/warren/THIRD-PARTY-NOTICES.txt")
		for _, m := range modules {
			if !strings.Contains(notices, "\n"+m+", LICENSE") {
				t.Errorf("%s lacks the licence of %s", share, m)
			}
		}
		if !strings.Contains(notices, "Distribution of Executable Form") {
			t.Errorf("%s lacks the text of the Mozilla Public License", share)
		}
	}
}

// The pages that the binary and the alerts cite are installed, and so is what those pages link to.
func TestManual(t *testing.T) {
	cited := regexp.MustCompile(`docs/[a-z/-]+\.md`)
	link := regexp.MustCompile(`\]\(([^):#]+)[)#]`)
	for _, share := range shares(t) {
		doc := share + "/doc/warren/"
		read(t, share+"/warren/prometheus/mirrors.dashboard.json")
		pages := cited.FindAllString(read(t, binary(t))+read(t, share+"/warren/prometheus/warren.rules.yml"), -1)
		if len(pages) == 0 {
			t.Fatal("nothing cites a page")
		}
		for _, page := range append(pages, "README.md", "SECURITY.md", "docs/install.md") {
			for _, to := range link.FindAllStringSubmatch(read(t, doc+page), -1) {
				if _, err := os.Stat(filepath.Join(doc, filepath.Dir(page), to[1])); err != nil {
					t.Errorf("a link in %s leads nowhere: %v", page, err)
				}
			}
		}
	}
}

// The packages have the sources' version, and no maintainer but the one that the packager names.
func TestVersionAndMaintainer(t *testing.T) {
	version := strings.TrimSpace(do(t, "make", "--silent", "--no-print-directory", "-C", "../..", "version"))
	if printed := do(t, binary(t), "version"); !strings.HasPrefix(printed, version+" ") {
		t.Errorf("the binary prints %q, want the version %s", printed, version)
	}
	maintainer := strings.TrimSpace(do(t, "sh", "-c", "dpkg-deb --field "+dist+"/warren_*_amd64.deb Maintainer"))
	if given := os.Getenv("MAINTAINER"); given != "" && maintainer != given || given == "" && strings.Contains(maintainer, "@") {
		t.Errorf("the maintainer is %q, and the packager gave %q", maintainer, given)
	}
}

// Another module can import a package with the lines that CONTRIBUTING.md shows.
func TestImport(t *testing.T) {
	lines := regexp.MustCompile("```\n(require warren [^`]*)```").FindStringSubmatch(read(t, "../../CONTRIBUTING.md"))
	if lines == nil {
		t.Fatal("CONTRIBUTING.md shows no lines for go.mod")
	}
	do(t, "sh", "-ec", `ln -s "$(cd ../.. && pwd)" "$1/warren"; mkdir "$1/mine"; cd "$1/mine"
		go mod init mine; echo "$2" >> go.mod
		echo 'package mine; import _ "warren/metadata/placement"' > mine.go
		go mod tidy; go build`, "sh", t.TempDir(), lines[1])
}
