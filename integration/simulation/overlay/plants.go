package overlay

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Plant is a deliberate fault in real code. The simulation's testdata/planted.txt has five lines for each: its name,
// the file, a text that occurs once there, what replaces it, and the test that must notice. FAULT is true while the
// variable PLANTED names this fault, so that one build serves for all.
type Plant struct{ Name, File, Old, New, Test string }

// Plants reads the planted faults of the module in root.
func Plants(root string) ([]Plant, error) {
	text, err := os.ReadFile(filepath.Join(root, "integration", "simulation", "testdata", "planted.txt"))
	if err != nil {
		return nil, fmt.Errorf("read the planted faults: %w", err)
	}
	var all []Plant
	for block := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
		l := strings.Split(block, "\n")
		if len(l) != 5 || !strings.Contains(l[3], "FAULT") {
			return nil, fmt.Errorf("a planted fault has five lines, with FAULT in the fourth, not\n%s", block)
		}
		from, to := strings.TrimPrefix(l[2], "- "), strings.TrimPrefix(l[3], "+ ")
		all = append(all, Plant{l[0], filepath.Join(root, l[1]), from, to, l[4]})
	}
	return all, nil
}

// Plant adds the faults to the files.
func (f Files) Plant(plants []Plant) error {
	for _, p := range plants {
		faulty := strings.ReplaceAll(p.New, "FAULT", fmt.Sprintf("(planted == %q)", p.Name))
		if err := f.replace(p.File, p.Old, faulty); err != nil {
			return fmt.Errorf("adapt the planted fault %q: %w", p.Name, err)
		}
		dir := filepath.Dir(p.File)
		f[filepath.Join(dir, "planted.go")] = "package " + filepath.Base(dir) +
			`; import "os"; var planted = os.Getenv("PLANTED")`
	}
	return nil
}
