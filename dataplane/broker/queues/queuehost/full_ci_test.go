//go:build ci

package queuehost

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/metadata/state"
)

// TestFillAndDrainMirrors: the disks of three nodes are filled to the brim and drained, again and again. No mirror has to leave, and publishers
// go on as soon as the queue is drained.
func TestFillAndDrainMirrors(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		for i, n := range w.all() {
			w.kill(n)
			w.must(n.disk.Remove("/data/RESERVED"))
			n.disk.Limit(40 << 20)
			w.restart(i)
		}
		a, consumer := w.all()[0], w.all()[1]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 3)
		// As the alarms do, it looks at all disks again and again.
		full := func() (full bool) {
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
			for _, n := range w.all() {
				u, err := n.store.Usage()
				w.must(err)
				full = full || u.Free < u.MinFree
			}
			return full
		}
		for round := range 3 {
			held := 0
			for ; !full(); held += 10 {
				for range 10 {
					a.publish(q, strings.Repeat("x", 100_000))
				}
			}
			for got := 0; got < held; {
				if consumer.get(q) != nil {
					got++
				} else {
					full()
				}
			}
			began := time.Now()
			w.until("there is room again", func() bool { return !full() })
			if took := time.Since(began); took > 5*time.Second || held < 200 {
				t.Errorf("round %d: publishers were blocked for %v after %d messages", round, took, held)
			}
		}
		if n := proposed[*state.DropMirror](w); n > 0 {
			t.Errorf("mirrors were dropped %d times", n)
		}
	})
}
