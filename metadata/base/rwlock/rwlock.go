// Package rwlock has the read-write lock that Warren uses in place of sync.RWMutex.
//
// A nested read is a read lock that a goroutine takes while it holds a read lock on the same Mutex. Go blocks new readers as soon as a
// writer waits, so a nested read deadlocks if a writer arrives between the two calls, and works otherwise. Tests almost never meet that
// moment. Therefore, in tests, every nested read ends the process, whether a writer waits or not.
package rwlock

import (
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"testing"

	"github.com/petermattis/goid"
)

// CheckVariable is the environment variable with which tests switch the check on in the nodes that they start as processes.
const CheckVariable = "WARREN_TEST_LOCKS"

// checking says whether this process looks for nested reads.
var checking = testing.Testing() || os.Getenv(CheckVariable) != ""

// Mutex is a sync.RWMutex whose read lock must be released by the goroutine that took it. The zero value is unlocked.
type Mutex struct{ mu sync.RWMutex }

// Lock takes the lock for writing.
func (m *Mutex) Lock() { m.mu.Lock() }

// TryLock takes the lock for writing if nobody holds it, and reports whether it did.
func (m *Mutex) TryLock() bool { return m.mu.TryLock() }

// Unlock releases the lock for writing.
func (m *Mutex) Unlock() { m.mu.Unlock() }

// RLock takes the lock for reading. The calling goroutine must not hold the lock already.
func (m *Mutex) RLock() {
	if checking {
		recordRead(m)
	}
	m.mu.RLock()
}

// RUnlock releases the lock for reading.
func (m *Mutex) RUnlock() {
	if checking {
		forgetRead(m)
	}
	m.mu.RUnlock()
}

// read is a read lock that a goroutine holds or waits for.
type read struct {
	goroutine int64
	lock      *Mutex
}

// reads holds the present reads, in shards by goroutine. With one list for all, its mutex would order all readers, and so hide their races
// from the race detector.
var reads [1024]struct {
	sync.Mutex
	held []read
}

// recordRead notes that the calling goroutine reads under m, and ends the process if the goroutine does so already.
func recordRead(m *Mutex) {
	r := read{goid.Get(), m}
	shard := &reads[r.goroutine%int64(len(reads))]
	shard.Lock()
	defer shard.Unlock()
	if slices.Contains(shard.held, r) {
		fail("nested read lock: this goroutine holds the lock already, and would deadlock with a waiting writer")
	}
	shard.held = append(shard.held, r)
}

// forgetRead undoes recordRead.
func forgetRead(m *Mutex) {
	r := read{goid.Get(), m}
	shard := &reads[r.goroutine%int64(len(reads))]
	shard.Lock()
	defer shard.Unlock()
	i := slices.Index(shard.held, r)
	if i < 0 {
		fail("this goroutine releases a read lock that it does not hold")
	}
	shard.held = slices.Delete(shard.held, i, i+1)
}

// fail ends the process as the runtime does after the misuse of a mutex. A panic could be recovered, and then no test would notice.
func fail(text string) {
	fmt.Fprintf(os.Stderr, "fatal error: rwlock: %s\n\n%s", text, debug.Stack())
	os.Exit(2)
}
