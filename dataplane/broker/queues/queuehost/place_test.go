package queuehost

import (
	"testing"
	"testing/synctest"
)

// A node takes a place that it is given back before its copy has seen that it had lost it.
func TestPlaceIsTakenAndGivenBack(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		w.SetPolicy("^q$", mirrored)
		q := w.declare(w.nodes[0], "q")
		w.synced(q, 2)
		busy := make(chan struct{})
		w.nodes[1].host.copy(q).do(func() error {
			<-busy
			return nil
		})
		w.SetPolicy("^q$", `{"ha-mode":"exactly","ha-params":1}`)
		w.SetPolicy("^q$", mirrored)
		synctest.Wait()
		close(busy)
		w.synced(q, 2)
	})
}
