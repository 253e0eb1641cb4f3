package quarantine

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/mirror"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// owe sets n messages of an epoch aside that are owed to the queue "orders".
func (r *rig) owe(id, epoch uint64, n int) {
	label := ofOrders
	label.GiveBack = &store.GiveBackInfo{Since: 9, Messages: n, Epochs: []store.EpochStart{{Epoch: epoch, First: 1}}}
	r.setAside(id, label, n)
}

// run starts the node's work on its sets, and gives it some time.
func (r *rig) run() {
	r.up.Number = 1
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.Run(r.up.Context)
	}()
	r.t.Cleanup(func() {
		r.end()
		<-done
	})
	time.Sleep(time.Minute)
}

func (r *rig) wantLeft(id uint64, sets int, inDoubt uint64) {
	r.t.Helper()
	left, err := r.Sets()
	must.Succeed(r.t, err)
	if q := r.meta.Queue(id); len(left) != sets || q.LateMessages() != inDoubt || q.GiveBackNode != nil {
		r.t.Errorf("%d sets are left, %d messages are in doubt, and the giver is %v", len(left), q.LateMessages(), q.GiveBackNode)
	}
}

func TestOverlappingSetsComeBackOnce(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		id := r.declare("orders")
		r.owe(id, 1, batchCount+3)
		r.owe(id, 1, batchCount+5)
		r.owe(id, 2, 2) // other messages at the same positions
		r.run()
		if got := r.queues.Bodies(id); !slices.Equal(got, append(bodies(batchCount+5), "1", "2")) {
			t.Errorf("the queue has got %d messages, and ends with %v", len(got), got[max(0, len(got)-9):])
		}
		r.wantLeft(id, 0, 0)
	})
}

func TestPurgedMessagesAreNotGivenBack(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		id := r.declare("orders")
		r.owe(id, 1, 5)
		r.meta.Must(&state.NotePurge{Queue: id, Purge: state.Purge{Epoch: 1, Next: 4}})
		r.run()
		if got := r.queues.Bodies(id); !slices.Equal(got, []string{"4", "5"}) {
			t.Errorf("the queue has got %v", got)
		}
		r.wantLeft(id, 0, 0)
	})
}

func TestOwedSetWaitsForRoom(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		id := r.declare("orders")
		var limit atomic.Int64
		limit.Store(2)
		r.cfg.Room = func(context.Context, *state.Queue) (*selection.Room, error) {
			return &selection.Room{Messages: limit.Load() - int64(r.queues.Len(id)), Bytes: 100}, nil
		}
		r.owe(id, 1, 5)
		r.run()
		time.Sleep(time.Hour)
		r.wantLeft(id, 1, 5)
		limit.Store(10)
		time.Sleep(time.Minute)
		if got := r.queues.Bodies(id); !slices.Equal(got, bodies(5)) {
			t.Errorf("the queue has got %v", got)
		}
		r.wantLeft(id, 0, 0)
	})
}

func TestSetBeginsAgainAfterItsQueueHasLostMessages(t *testing.T) {
	for name, duringAttempt := range map[string]bool{"between two attempts": false, "during an attempt": true} {
		brokertest.Run(t, func(t *testing.T) {
			r := newRig(t)
			id := r.declare("orders")
			var limit atomic.Int64
			var lost atomic.Bool
			limit.Store(2)
			r.showLossWhen(&lost)
			measurements := 0
			r.cfg.Room = func(context.Context, *state.Queue) (*selection.Room, error) {
				if limit.Load() > 2 {
					measurements++ // an attempt measures once before it opens the set
					lost.Store(lost.Load() || measurements > 1)
				}
				return &selection.Room{Messages: limit.Load() - int64(r.queues.Len(id)), Bytes: 100}, nil
			}
			r.owe(id, 1, 3)
			r.run()
			lost.Store(!duringAttempt)
			limit.Store(10)
			time.Sleep(time.Minute)
			want := []string{"1", "2", "1", "2", "3"}
			if got := r.queues.Bodies(id); !slices.Equal(got, want) {
				t.Errorf("after a loss %s, the queue has got %v", name, got)
			}
			r.wantLeft(id, 0, 0)
		})
	}
}

func TestOnlySetsThatNoQueueNeedsExpire(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		id := r.declare("orders")
		r.cfg.Room = func(context.Context, *state.Queue) (*selection.Room, error) { return &selection.Room{}, nil } // the queue stays full
		r.owe(id, 1, 1)
		r.setAside(id, ofOrders, 2)
		r.setAside(id, store.Label{VHost: "/", Name: "orders", Why: mirror.WhyUnconfirmed}, 3)
		r.setAside(id+100, store.Label{VHost: "/", Name: "deleted", Why: mirror.WhyLate}, 4)
		r.run()
		sizes := func() (messages []int) {
			sets, err := r.Sets()
			must.Succeed(r.t, err)
			for _, set := range sets {
				messages = append(messages, set.Messages)
			}
			return messages
		}
		time.Sleep(6 * 24 * time.Hour)
		before := sizes()
		time.Sleep(2 * 24 * time.Hour)
		if after := sizes(); len(before) != 4 || !slices.Equal(after, []int{1, 2}) {
			t.Errorf("the sets have %v messages after six days, and %v after eight", before, after)
		}
	})
}

func TestOnlyOwedSetsOfExistingQueuesGoBack(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		id := r.declare("orders")
		r.owe(id, 1, 2)
		sets, err := r.Sets()
		must.Succeed(r.t, err)
		owed, older, orphan := sets[0], sets[0], sets[0]
		older.GiveBack, orphan.Queue = nil, owed.Queue+100
		if got := []bool{r.IsAutoGivenBack(&owed), r.IsAutoGivenBack(&older), r.IsAutoGivenBack(&orphan)}; !slices.Equal(got, []bool{true, false, false}) {
			t.Errorf("an owed set, one of an older release, and one without a queue go back: %v", got)
		}
	})
}

func TestSetOfAHistoryIsNotOwed(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		label := ofOrders
		label.Name, label.GiveBack = state.HistoryQueue("news"), &store.GiveBackInfo{Since: 9, Messages: 2}
		id := r.declare(label.Name)
		r.setAside(id, label, 2)
		r.run()
		r.wantLeft(id, 1, 0)
		if got := r.queues.Bodies(id); len(got) > 0 {
			t.Errorf("the history has got %v", got)
		}
	})
}

func TestOperatorBeginsASetAgainAfterItsQueueHasLostMessages(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		id := r.declare("orders")
		var lost atomic.Bool
		r.showLossWhen(&lost)
		r.cfg.Room = func(context.Context, *state.Queue) (*selection.Room, error) {
			return &selection.Room{Messages: 2 - int64(r.queues.Len(id)), Bytes: 100}, nil
		}
		r.owe(id, 1, 3)
		r.run()
		lost.Store(true)
		sets, err := r.Sets()
		must.Succeed(t, err)
		out, err := r.Publish(t.Context(), Request{Set: sets[0].Name, AllowOverflow: true})
		must.Succeed(t, err)
		if got := r.queues.Bodies(id); !slices.Equal(got, []string{"1", "2", "1", "2", "3"}) || out.Before != 0 || out.Published != 3 {
			t.Errorf("the queue has got %v, and the result is %+v", got, out)
		}
	})
}

// showLossWhen has every queue's record show a promotion with loss, once lost is set.
func (r *rig) showLossWhen(lost *atomic.Bool) {
	r.cfg.Queue = func(id backingqueue.ID) (*state.Queue, bool) {
		q, exists := r.queues.Queue(id)
		if exists && lost.Load() {
			q = new(*q)
			q.LastLossEpoch, q.GivenBack = 10, nil
		}
		return q, exists
	}
}
