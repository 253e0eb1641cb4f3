package machine

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"warren/dataplane/base/files/vfs"
)

// Leases are reckoned by this clock: it must not run slower than the one by which others wait.
func TestBootTimeKeepsUp(t *testing.T) {
	before := Real{}.BootTime()
	time.Sleep(10 * time.Millisecond)
	if passed := (Real{}).BootTime() - before; passed < 9*time.Millisecond || passed > time.Hour {
		t.Errorf("10 ms took %v", passed)
	}
}

// A memory alarm begins by what the process has touched, and can end because that is given back.
func TestMemoryRisesAndFalls(t *testing.T) {
	const size = 64 << 20
	used := func() uint64 {
		Real{}.ReturnMemory()
		n, err := Real{}.MemoryUsed()
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	before := used()
	held := bytes.Repeat([]byte{1}, size)
	during := used()
	runtime.KeepAlive(held)
	if after := used(); during < before+size/2 || after > during-size/2 {
		t.Errorf("%d bytes before, %d with %d more, %d afterwards", before, during, size, after)
	}
}

// The options of a listener reach its socket, and a closed port is told apart from silence: failure detection depends on that.
func TestConnections(t *testing.T) {
	m, controlled := OrReal(nil), false
	options := net.ListenConfig{Control: func(string, string, syscall.RawConn) error {
		controlled = true
		return nil
	}}
	l, err := m.Listen(t.Context(), options, "tcp", "127.0.0.1:0")
	if err != nil || !controlled {
		t.Fatalf("options used: %v, %v", controlled, err)
	}
	defer l.Close()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := m.Dial(ended, "tcp", l.Addr().String()); !errors.Is(err, context.Canceled) {
		t.Errorf("with a context that has ended: %v", err)
	}
	if _, err := m.Dial(t.Context(), "tcp", "127.0.0.1:1"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("to a closed port: %v", err)
	}
}

// A vote that a node has given is there after a restart.
func TestMetadataAreOnDisk(t *testing.T) {
	dir, key := t.TempDir(), []byte("LastVoteTerm")
	for term := range uint64(2) {
		disk, err := Real{}.OpenMetadata(dir, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := disk.GetUint64(key); got != term {
			t.Errorf("found term %d, want %d", got, term)
		}
		if err := errors.Join(disk.SetUint64(key, term+1), disk.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

// Address space that nobody has touched, such as a mapped file, raises no alarm.
func TestUntouchedMemoryDoesNotCount(t *testing.T) {
	const size = 4 << 30
	mapped, err := syscall.Mmap(-1, 0, size, syscall.PROT_NONE, syscall.MAP_PRIVATE|syscall.MAP_ANON)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Munmap(mapped) }()
	if used, err := (Real{}).MemoryUsed(); used >= size || err != nil {
		t.Errorf("%d bytes in use, %v", used, err)
	}
}

// A node that is given a machine never reaches the real one.
func TestOrKeepsAGivenMachine(t *testing.T) {
	type simulated struct{ Machine }
	if m := OrReal(simulated{}); m != (simulated{}) {
		t.Errorf("got %T", m)
	}
}

// A node's files are the operating system's, so they outlive its process.
func TestFilesAreOnDisk(t *testing.T) {
	name := filepath.Join(t.TempDir(), "identity")
	if err := vfs.ReplaceFile(Real{}.Files(), name, []byte("x")); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(name); string(got) != "x" {
		t.Errorf("read %q, %v", got, err)
	}
}
