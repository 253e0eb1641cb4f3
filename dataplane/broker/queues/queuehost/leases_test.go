package queuehost

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/storage/backingqueue"
)

// A master looks at its leases when it is woken, so the looks show what an idle queue costs.
func TestIdleMasterWithItsLeasesIsNotPolled(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.fill(a, q, 1)
		var looks atomic.Int64
		a.set(func(a *node) { a.look = func() bool { looks.Add(1); return true } })
		const leases = 20 // each lasts for a second
		time.Sleep(leases * time.Second)
		if n := looks.Load(); n > leases/2 {
			t.Errorf("the master has looked at its leases %d times while %d of them ended", n, leases)
		}
	})
}

func TestManyMastersWithoutLeasesAreWokenLessOften(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q", patientlyMirrored)
		var queues []backingqueue.ID
		for i := range wakesPerPause {
			queues = append(queues, w.declare(a, fmt.Sprint("q", i)))
		}
		for _, q := range queues {
			w.synced(q, 2)
		}
		time.Sleep(2 * time.Second) // the leases that the masters know of end
		const pauses = 10
		const limit = pauses * wakesPerPause
		var looks atomic.Int64
		// The leases return beyond the limit, so that masters which are woken without a pause let the time go on.
		a.set(func(a *node) { a.look = func() bool { return looks.Add(1) > limit } })
		for _, q := range queues {
			a.host.copy(q).post(evFlush{})
		}
		time.Sleep(pauses * leasePause)
		if n := looks.Load(); n < 2*wakesPerPause || n > limit {
			t.Errorf("%d masters have looked at their leases %d times in %d pauses", len(queues), n, pauses)
		}
	})
}
