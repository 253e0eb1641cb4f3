//go:build replay

package simulation

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// TestHistoryIsTheSameInEveryProcess plays one seed from two copies of this program, which differ in their paths,
// their environments and their limits of open files.
func TestHistoryIsTheSameInEveryProcess(t *testing.T) {
	if startReplay == nil {
		t.Fatal("this test needs the changed runtime; run it with make simulate-processes")
	}
	self, err := os.Executable()
	must(t, err)
	program, err := os.ReadFile(self)
	must(t, err)
	hashOf := func(name, openFiles string, environment ...string) string {
		path := filepath.Join(t.TempDir(), name)
		must(t, os.WriteFile(path, program, 0o700))
		cmd := exec.Command("sh", "-c", `ulimit -S -n "$1" && exec "$0" -test.v -test.run='^TestHistories$'`, path, openFiles)
		cmd.Env = append(append(os.Environ(), "SEEDS=1"), environment...)
		output, err := cmd.CombinedOutput()
		hash := regexp.MustCompile(`hash \w+`).Find(output)
		if err != nil || hash == nil {
			t.Fatalf("the history fails as %s: %v\n%s", path, err, output)
		}
		return string(hash)
	}
	first := hashOf("a", "1024", "TZ=UTC")
	second := hashOf("a-program-with-a-much-longer-name", "256", "TZ=Asia/Kathmandu", "GODEBUG=randautoseed=0", "GOGC=50")
	if first != second {
		t.Errorf("one process has the %s, and the other the %s", first, second)
	}
}
