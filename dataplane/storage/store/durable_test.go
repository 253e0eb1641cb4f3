package store

import (
	"math/rand/v2"
	"testing"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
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

func TestPersistedBacklogSurvivesACrash(t *testing.T) {
	for name, budget := range map[string]int64{"from memory": 1 << 30, "from spill files": 0} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Options{})
			q, _, err := r.s.Open(1, backingqueue.Options{})
			must.Succeed(t, err)
			r.fill(q, 1, 600, 100)
			r.s.SetBudget(budget)
			must.Succeed(t, r.s.page())
			_, err = q.SetDelivered([]backingqueue.Range{{First: 2, Last: 2}})
			must.Succeed(t, err)
			_, err = q.MakeDurable()
			must.Succeed(t, err)
			r.fill(q, 601, 5, 100)
			written := 0
			for seq, ok := q.NextTransient(0); ok; seq, ok = q.NextTransient(seq) {
				e, _, err := q.Get(seq)
				if err != nil || !e.Message.Persistent {
					t.Fatalf("message %d is read as %+v, %v", seq, e, err)
				}
				_, err = q.Persist(e)
				must.Succeed(t, err)
				written++
			}
			_, err = q.Remove([]backingqueue.Range{{First: 1, Last: 1}})
			must.Succeed(t, err)
			if stats := q.Stats(); written != 600 || stats.Persistent != 604 || stats.Messages != 604 {
				t.Errorf("%d messages were written, and the queue has %+v", written, stats)
			}

			r.flush()
			r.fs.Crash(rand.New(rand.NewPCG(1, 2)))
			_ = r.s.Close() // its files are gone
			r.start()
			q, recovery := r.open(1)
			r.check(q, 2, 605)
			if recovery.Damaged || !q.Delivered(2) || q.Delivered(3) {
				t.Errorf("the recovery is %+v, and message 2 counts as delivered: %t", recovery, q.Delivered(2))
			}
		})
	}
}
