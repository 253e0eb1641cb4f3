//go:build soak

package simulation

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"warren/integration/simulation/overlay"
)

// buildPlanted builds this package's tests with the faults, of which PLANTED= names one. The checkout is not changed.
func buildPlanted(t *testing.T, root string, plants []overlay.Plant) (binary string) {
	dir := t.TempDir()
	files, err := overlay.Replayable("go", root, dir)
	if err != nil {
		t.Logf("with this Go, a seed will not give the same history twice: %v", err)
		files = overlay.Files{}
	}
	must(t, files.Plant(plants))
	flag, err := files.Write(dir)
	must(t, err)
	binary = filepath.Join(dir, "planted.test")
	if out, err := exec.Command("go", "test", "-vet=off", "-tags", "soak,ci", flag, "-c", "-o", binary, ".").CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return binary
}

var verdict = regexp.MustCompile(`(?m)^(\s*--- FAIL: \S+.*\n)+(.*: hash \w+\n)?.*|^panic: .*|^fatal error: rwlock: .*`)

// TestPlanted: the histories notice each planted fault. HISTORIES= is how many random ones may be needed, FIND= selects faults by a pattern.
// It means something only if the same histories pass without a fault, which make soak plays first.
func TestPlanted(t *testing.T) {
	root, plants := readPlants(t)
	binary, seeds := buildPlanted(t, root, plants), number("HISTORIES", 200)
	// found returns the first complaint. A run that hangs or is killed has found nothing.
	found := func(t *testing.T, fault, test string) string {
		cmd := exec.Command(binary, "-test.run", "^"+test+"$", "-test.failfast", "-test.timeout", "1h")
		cmd.Env = append(os.Environ(), "PLANTED="+fault, "SEED=1", fmt.Sprint("SEEDS=", seeds), "FAULTS=8", "GOMAXPROCS=1", "GOGC=400")
		out, err := cmd.CombinedOutput()
		complaint := strings.Join(strings.Fields(string(verdict.Find(out))), " ")
		if err != nil && (complaint == "" || strings.Contains(complaint, "test timed out") || strings.Contains(complaint, "history hangs")) {
			t.Fatalf("%v\n%.2000s", err, out)
		}
		return complaint
	}
	for _, p := range plants {
		if !regexp.MustCompile(os.Getenv("FIND")).MatchString(p.Name) {
			continue
		}
		t.Run(p.Name, func(t *testing.T) {
			complaint := found(t, p.Name, p.Test)
			if complaint == "" {
				t.Fatalf("%s did not notice", p.Test)
			}
			t.Logf("caught: %.300s", complaint)
		})
	}
}
