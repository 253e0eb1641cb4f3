package simulation

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"
)

// alarmDelay is how soon all nodes must know of a shortage: a node measures once a second.
const alarmDelay = 1500 * time.Millisecond

// Unblocked lists the messages that were published and confirmed within the events, during all of which an alarm was raised.
func Unblocked(events []Event) (wrong []string) {
	published := map[Message]bool{}
	for _, e := range events {
		if e.Kind == Published {
			published[e.Message] = true
		} else if e.Kind == Confirmed && published[e.Message] {
			wrong = append(wrong, fmt.Sprintf("%s was taken at %s, while a node was short of memory or disk space", e.Message, e.At))
		}
	}
	return wrong
}

// Use is what a node takes of its machine.
type Use struct {
	Heap, Disk int64 // bytes
	Goroutines int
}

// atRest is the most that a node with almost empty queues may use, however long its history was.
var atRest = Use{Heap: 24 << 20, Disk: 16 << 20, Goroutines: 100}

// Exceeds says whether any part is above its limit.
func (u Use) Exceeds(limit Use) bool {
	return u.Heap > limit.Heap || u.Disk > limit.Disk || u.Goroutines > limit.Goroutines
}

// usesAtMost kills all nodes, and checks what they used.
func (c *Cluster) usesAtMost(limit Use) {
	c.t.Helper()
	use := c.weigh()
	c.t.Cleanup(func() { c.t.Logf("a node at rest uses %+v", use) }) // after all complaints
	if use.Exceeds(limit) {
		c.t.Errorf("a node uses %+v, at most %+v is expected", use, limit)
	}
}

// weigh kills all nodes and returns what one of them used. They share the test's process, in which no other test may run; so memory and
// goroutines are the mean of what their end sets free. The disk is the fullest one, without what is set aside for operators.
func (c *Cluster) weigh() (u Use) {
	nodes := slices.Concat(c.Nodes, c.witnesses)
	for _, n := range nodes {
		for _, ended := range n.killed { // a real process takes its goroutines with it, but a simulated one shuts down unseen
			<-ended
		}
	}
	heap, goroutines := liveHeap(), runtime.NumGoroutine()
	for _, n := range nodes {
		n.Kill()
		u.Disk = max(u.Disk, n.disk.used())
	}
	c.all.Wait()
	time.Sleep(time.Minute) // timers let go of what they would have woken
	u.Heap, u.Goroutines = (heap-liveHeap())/int64(len(nodes)), (goroutines-runtime.NumGoroutine())/len(nodes)
	return u
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // pools are emptied in two steps
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func (d *Disk) used() (bytes int64) {
	for _, p := range below(d.mem, dataDir) {
		if f, err := d.mem.Open(p); err == nil {
			if size, _ := f.Size(); !strings.Contains(p, "/aside/") {
				bytes += size
			}
			_ = f.Close()
		}
	}
	return bytes
}
