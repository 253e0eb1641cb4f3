package rwlock

import (
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
)

var misuses = map[string]struct {
	do   func(*Mutex)
	want string
}{
	"nested": {func(m *Mutex) {
		defer func() { _ = recover() }()
		m.RLock()
		m.RLock()
	}, "nested read lock"},
	"released elsewhere": {func(m *Mutex) {
		m.RLock()
		var other sync.WaitGroup
		other.Go(func() { m.RUnlock() })
		other.Wait()
	}, "that it does not hold"},
}

func TestMisuseEndsTheProcessWithoutAWriter(t *testing.T) {
	if name := os.Getenv("MISUSE"); name != "" {
		misuses[name].do(new(Mutex))
		return
	}
	for name, misuse := range misuses {
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "MISUSE="+name)
		out, err := child.CombinedOutput()
		if err == nil || !strings.Contains(string(out), misuse.want) || !strings.Contains(string(out), "rwlock_test.go") {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}

// There are more readers than shards, so some of them share a shard.
func TestOtherGoroutinesAndOtherLocksAreNoNesting(t *testing.T) {
	var first, second Mutex
	var holding, readers sync.WaitGroup
	holding.Add(2 * len(reads))
	for range 2 * len(reads) {
		readers.Go(func() {
			first.RLock()
			second.RLock()
			holding.Done()
			holding.Wait()
			first.RUnlock()
			first.RLock()
			second.RUnlock()
			first.RUnlock()
		})
	}
	readers.Wait()
	for i := range reads {
		if held := reads[i].held; len(held) > 0 {
			t.Errorf("shard %d still has %v", i, held)
		}
	}
}
