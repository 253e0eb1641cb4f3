package store

import (
	"math/rand/v2"
	"testing"

	"warren/dataplane/storage/backingqueue"
)

func TestQueueThatIsMadeDurableRecoversOnlyItsLaterMessages(t *testing.T) {
	for name, restart := range map[string]func(*rig){
		"after a stop": (*rig).restart,
		"after a crash": func(r *rig) {
			r.flush()
			r.fs.Crash(rand.New(rand.NewPCG(1, 2)))
			_ = r.s.Close() // its files are gone
			r.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Options{})
			q, _, err := r.s.Open(1, backingqueue.Options{})
			if err != nil {
				t.Fatal(err)
			}
			r.fill(q, 1, 10, 100)
			if _, err := q.SetMeta([]byte("epochs")); err != nil {
				t.Fatal(err)
			}
			if _, err := q.MakeDurable(); err != nil {
				t.Fatal(err)
			}
			r.fill(q, 11, 5, 100)
			if _, err := q.Remove([]backingqueue.Range{{First: 1, Last: 2}}); err != nil {
				t.Fatal(err)
			}
			r.check(q, 3, 15)
			if persistent := q.Stats().Persistent; persistent != 5 {
				t.Errorf("%d messages count as persistent, want 5", persistent)
			}

			restart(r)
			q, recovery := r.open(1)
			r.check(q, 11, 15)
			if !recovery.Found || recovery.Damaged || string(q.Meta()) != "epochs" {
				t.Errorf("the recovery is %+v, with the meta %q", recovery, q.Meta())
			}
		})
	}
}
