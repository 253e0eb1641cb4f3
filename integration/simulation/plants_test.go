package simulation

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// plant is a deliberate fault in real code. testdata/planted.txt has five lines for each: its name, the file, a text that occurs once
// there, what replaces it, and the test that must notice. FAULT is true while this fault is switched on, so that one build serves for all.
type plant struct{ name, file, old, new, test string }

func readPlants(t *testing.T) (all []plant) {
	text, err := os.ReadFile("testdata/planted.txt")
	must(t, err)
	for block := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
		l := strings.Split(block, "\n")
		if len(l) != 5 {
			t.Fatalf("a planted fault has five lines, not\n%s", block)
		}
		file, err := filepath.Abs(filepath.Join("../..", l[1]))
		must(t, err)
		all = append(all, plant{l[0], file, strings.TrimPrefix(l[2], "- "), strings.TrimPrefix(l[3], "+ "), l[4]})
	}
	return all
}

// plantedSources are the files that the faults change or add, by path.
func plantedSources(t *testing.T, plants []plant) map[string]string {
	sources := map[string]string{}
	for _, p := range plants {
		if sources[p.file] == "" {
			src, err := os.ReadFile(p.file)
			must(t, err)
			sources[p.file] = string(src)
		}
		if n := strings.Count(sources[p.file], p.old); n != 1 {
			t.Fatalf("%s has %q %d times: adapt the fault %q", p.file, p.old, n, p.name)
		}
		sources[p.file] = strings.Replace(sources[p.file], p.old, strings.ReplaceAll(p.new, "FAULT", fmt.Sprintf("(planted == %q)", p.name)), 1)
		dir := filepath.Dir(p.file)
		sources[filepath.Join(dir, "planted.go")] = "package " + filepath.Base(dir) + `; import "os"; var planted = os.Getenv("PLANTED")`
	}
	return sources
}

// Playing the faults takes too long for every change, but a change must not leave one of them behind.
func TestPlantsFitTheCode(t *testing.T) {
	plants := readPlants(t)
	sources := plantedSources(t, plants)
	for _, p := range plants {
		if !strings.Contains(sources[p.file], fmt.Sprintf("(planted == %q)", p.name)) {
			t.Errorf("nothing switches the fault %q on", p.name)
		}
	}
}
