//go:build soak

package simulation

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// buildPlanted builds this package's tests with the faults, of which PLANTED= names one. The checkout is not changed.
func buildPlanted(t *testing.T, plants []plant) (binary string) {
	sources := plantedSources(t, plants)
	dir, replace := t.TempDir(), map[string]string{}
	for file, src := range sources {
		replace[file] = filepath.Join(dir, fmt.Sprint(len(replace), ".go"))
		must(t, os.WriteFile(replace[file], []byte(src), 0o600))
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	must(t, err)
	overlay, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "planted.test")
	must(t, os.WriteFile(overlay, text, 0o600))
	if out, err := exec.Command("go", "test", "-vet=off", "-tags", "soak,ci", "-overlay", overlay, "-c", "-o", binary, ".").CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return binary
}

var verdict = regexp.MustCompile(`(?m)^(\s*--- FAIL: \S+.*\n)+.*|^panic: .*`)

// TestPlanted: the histories notice each planted fault. HISTORIES= is how many random ones may be needed, FIND= selects faults by a pattern.
// It means something only if the same histories pass without a fault, which make soak plays first.
func TestPlanted(t *testing.T) {
	plants, seeds := readPlants(t), number("HISTORIES", 200)
	binary := buildPlanted(t, plants)
	// found returns the first complaint. A run that hangs or is killed has found nothing.
	found := func(t *testing.T, fault, test string) string {
		cmd := exec.Command(binary, "-test.run", "^"+test+"$", "-test.failfast", "-test.timeout", "1h")
		cmd.Env = append(os.Environ(), "PLANTED="+fault, "SEED=1", fmt.Sprint("SEEDS=", seeds), "FAULTS=8", "GOMAXPROCS=1", "GOGC=400")
		out, err := cmd.CombinedOutput()
		complaint := strings.Join(strings.Fields(string(verdict.Find(out))), " ")
		if err != nil && (complaint == "" || strings.Contains(complaint, "test timed out")) {
			t.Fatalf("%v\n%.2000s", err, out)
		}
		return complaint
	}
	for _, p := range plants {
		if !regexp.MustCompile(os.Getenv("FIND")).MatchString(p.name) {
			continue
		}
		t.Run(p.name, func(t *testing.T) {
			complaint := found(t, p.name, p.test)
			if complaint == "" {
				t.Fatalf("%s did not notice", p.test)
			}
			t.Logf("caught: %.300s", complaint)
		})
	}
}
