//go:build ci

package queuehost

import (
	"testing"
	"testing/synctest"
	"time"
)

// A master that missed a lease goes on by itself as soon as it has it again, though nothing else happens to its queue.
func TestMasterGoesOnWithItsLease(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-mirror-timeout":3600000}`) // the mirror stays in the view
		q := w.declare(a, "q")
		w.synced(q, 2)
		for at := time.Duration(0); at < watchInterval; at += 2 * leasePause { // whenever the host looks at its rings
			a.lease(b, false)
			number := a.publish(q, "1")
			time.Sleep(time.Minute + at)
			if a.confirmed(q, number) {
				t.Error("confirmed without a lease")
			}
			a.lease(b, true)
			time.Sleep(2 * leasePause)
			synctest.Wait()
			if !a.confirmed(q, number) {
				t.Errorf("at %v the master does not notice that it has its lease again", at)
			}
		}
	})
}
