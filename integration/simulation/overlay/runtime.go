package overlay

import (
	_ "embed" // for replaySource
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

//go:embed replay.go.txt
var replaySource string

// edit changes a text that occurs once in a file of Go's sources. In the new text, $ stands for the old.
type edit struct{ file, old, new string }

// edits lead each decision that Go leaves to chance or to real time to replay.go.txt.
var edits = []edit{
	// Random numbers, which include the order of maps; the order of select, and of timers that are due together.
	{"runtime/rand.go", "globalRand.state.Init(*seed)", "clear(seed[:]); $"},
	{"runtime/rand.go", "func rand() uint64 {", "$ if Replaying() { return replayRand() };"},
	{"runtime/select.go", "cheaprandn(", "replayRandn("},
	{"runtime/time.go", "t.rand = cheaprand()", "t.rand = replayRand32()"},

	// A select starts its timers and joins its channels in the order of their addresses, which depend on the collector.
	{"runtime/chan.go", "\tlock mutex", "$; serial uintptr"},
	{"runtime/chan.go", "c.dataqsiz = uint(size)", "$; c.serial = replayChannels.Add(1)"},
	{"runtime/select.go", "return uintptr(unsafe.Pointer(c))", "return c.serial"},

	// The order of goroutines.
	{"runtime/proc.go", "func runqput(pp *p, gp *g, next bool) {", "$ if replayPut(gp, next) { return };"},
	{"runtime/proc.go", "func globrunqput(gp *g) {", "$ if replayPut(gp, false) { return };"},
	{"runtime/proc.go", "func runqempty(pp *p) bool {", "$ if replayRunnable() { return false };"},
	{"runtime/proc.go", "\t// Poll network.\n", "if replayRunnable() { return replayGet(), false, false }; $"},

	// Real time: preemption, also in system calls, and the fairness of mutexes.
	{"runtime/proc.go", "func retake(now int64) uint32 {", "$ if replay.on { return 0 };"},
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {", "$ if replay.on { return 1 };"},

	// The collector.
	{"runtime/mgc.go", "func GC() {", "$ if Replaying() { replayCollect(); return };"},
	{"runtime/synctest.go", "bubble.now = next", "$; unlock(&bubble.mu); replayIdle(); lock(&bubble.mu)"},
	{
		"runtime/malloc.go", "func mallocgc(size uintptr, typ *_type, needzero bool) unsafe.Pointer {",
		"$ replayAllocates(size, typ);",
	},

	// A history is too short to earn back a page fault for each 4 KiB of its heap.
	{"runtime/mem_linux.go", "if debug.disablethp != 0 {", "if replayPrepared { sysHugePageOS(v, n) }; $"},

	// In a replay all keys that are pointers have one hash, so splitting a table of them makes no room. This is the
	// largest table whose load the runtime can compute.
	{"runtime/proc.go", "\tgcinit()", "$; replayPrepare()"},
	{"internal/runtime/maps/table.go", "const maxTableCapacity = 1024", "const maxTableCapacity = 1 << 13"},
	{
		"internal/runtime/maps/table.go", "t.split(typ, m)",
		`if t.localDepth > 16 { panic("a replay allows at most 7168 pointers as keys of one map") }; $`,
	},

	// Nodes send each other their process's number, whose length decides when a slow line has carried it.
	{"os/exec.go", "func Getpid() int {", "$ if runtime.Replaying() { return 1 };"},

	// Each goroutine counts its mutexes, so that a disk can tell who would block others if it hung.
	{"runtime/runtime2.go", "valgrindStackID uintptr", "$; mutexes int"},
	{"sync/mutex.go", `"internal/sync"`, `$; "runtime"`},
	{"sync/mutex.go", "m.mu.Lock()", "$; runtime.AddMutexes(1)"},
	{"sync/mutex.go", "return m.mu.TryLock()", "if !m.mu.TryLock() { return false }; runtime.AddMutexes(1); return true"},
	{"sync/mutex.go", "m.mu.Unlock()", "$; runtime.AddMutexes(-1)"},
}

const mapHashDeclaration = `package maps

import (
	"internal/abi"
	"unsafe"
)

//go:linkname replayHash
//go:noescape
func replayHash(typ *abi.MapType, key unsafe.Pointer, seed uintptr) uintptr
`

// hook tells the simulation that it has this runtime.
const hook = `package simulation

import "runtime"

func init() { startReplay, holdsMutex = runtime.StartReplay, runtime.HoldsMutex }
`

// Runtime returns the changes to the Go in goroot by which a seed decides a whole history of the module in root. The
// error says which of them does not fit that version of Go.
func Runtime(goroot, root string) (Files, error) {
	src := filepath.Join(goroot, "src")
	maps := filepath.Join(src, "internal", "runtime", "maps")
	files := Files{
		filepath.Join(src, "runtime", "replay.go"):                         replaySource,
		filepath.Join(maps, "replay.go"):                                   mapHashDeclaration,
		filepath.Join(root, "integration", "simulation", "replay_hook.go"): hook,
	}
	for _, e := range edits {
		if err := files.replace(filepath.Join(src, e.file), e.old, strings.ReplaceAll(e.new, "$", e.old)); err != nil {
			return nil, err
		}
	}
	hashing, err := os.ReadDir(maps)
	if err != nil {
		return nil, fmt.Errorf("list the sources of maps: %w", err)
	}
	for _, entry := range hashing {
		path := filepath.Join(maps, entry.Name())
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			continue
		}
		text, err := files.read(path)
		if err != nil {
			return nil, err
		}
		if files[path], err = withReplayHash(text); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	return files, nil
}

// inlinedHash matches the calls with which maps hash keys that are integers, pointers or strings, without asking the key's type.
var inlinedHash = regexp.MustCompile(`hash = memHash\w+\(.*\bm\.seed\b.*\)`)

// withReplayHash changes a source file of Go's maps so that every key is hashed by replayHash. A map that hashed in two ways would lose
// keys when it grows, so any other use of the map's seed is an error.
func withReplayHash(text string) (string, error) {
	text = strings.ReplaceAll(text, "typ.Hasher(", "replayHash(typ, ")
	text = inlinedHash.ReplaceAllString(text, "k := key; hash = replayHash(typ, unsafe.Pointer(&k), m.seed)")
	// Whether a pool has to make a new map must not shift the random numbers of all others.
	text = strings.ReplaceAll(text, "m.seed = uintptr(rand())", "m.seed = 0")
	for line := range strings.Lines(text) {
		if strings.Contains(line, "replayHash(") || strings.Contains(line, "m.seed = 0") {
			continue
		}
		if strings.Contains(line, "m.seed") || strings.Contains(line, ".Hasher(") {
			return "", fmt.Errorf("keys are hashed in a way that is not known: %s", strings.TrimSpace(line))
		}
	}
	return text, nil
}
