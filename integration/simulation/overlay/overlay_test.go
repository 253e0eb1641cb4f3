package overlay

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// The edits were made for this version of Go. With another one, the simulation may have to do without them.
const fitting = "go1.26"

func TestRuntimeFitsItsVersionOfGo(t *testing.T) {
	goroot, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	files, err := Runtime(strings.TrimSpace(string(goroot)), "/module")
	if strings.HasPrefix(runtime.Version(), fitting) && (err != nil || files["/module/integration/simulation/replay_hook.go"] == "") {
		t.Errorf("the overlay has %d files, error %v", len(files), err)
	}
}

func TestAnotherRuntimeIsNamedAsTheCause(t *testing.T) {
	goroot := t.TempDir()
	changed := filepath.Join(goroot, "src", "runtime", "rand.go")
	if err := os.MkdirAll(filepath.Dir(changed), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(changed, []byte("package runtime\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := Runtime(goroot, "/module"); err == nil || !strings.Contains(err.Error(), changed+" has ") {
		t.Errorf("the error is %v", err)
	}
}
