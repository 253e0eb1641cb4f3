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
const fitting = "go1.27"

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

func TestEveryHashOfAMapIsReplacedOrRefused(t *testing.T) {
	for _, known := range []string{
		"hash := typ.Hasher(key, m.seed)",
		"hash = memHash64AES(uint64((uintptr)(key)), m.seed)",
		"hash = memHashFallback(unsafe.Pointer(unsafe.StringData(key)), m.seed, uintptr(len(key)))",
	} {
		if got, err := withReplayHash(known); err != nil || !strings.Contains(got, "replayHash(typ, ") || strings.Contains(got, "memHash") {
			t.Errorf("%s becomes %q, error %v", known, got, err)
		}
	}
	for _, unknown := range []string{"hash := otherHash(key, m.seed)", "hash := it.kind.Hasher(key, seed)"} {
		if _, err := withReplayHash(unknown); err == nil || !strings.Contains(err.Error(), unknown) {
			t.Errorf("%s gives the error %v", unknown, err)
		}
	}
}
