package quarantine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/queue/selection"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

func TestPublishStopsAtAFullQueue(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		id := r.declare("orders")
		r.cfg.Room = func(context.Context, *state.Queue) (*selection.Room, error) {
			return &selection.Room{Messages: int64(3 - len(r.queues.Bodies(id))), Bytes: 100}, nil
		}
		set := r.setAside(id, ofOrders, 5)
		for range 2 {
			out, err := r.Publish(t.Context(), Request{Set: set})
			if !out.Kept || !strings.Contains(fmt.Sprint(err), "the other 2 would push others out") {
				t.Errorf("%+v, %v", out, err)
			}
		}
		_, err := r.Publish(t.Context(), Request{Set: set, AllowOverflow: true})
		if got := r.queues.Bodies(id); err != nil || !slices.Equal(got, bodies(5)) {
			t.Errorf("the queue has got %v; %v", got, err)
		}
	})
}

// A salvage can fill the disk that holds its set. The space of the published messages then comes back, unless the set is to be kept.
func TestAlarmFreesThePublishedPartOfASet(t *testing.T) {
	for _, keep := range []bool{false, true} {
		brokertest.Run(t, func(t *testing.T) {
			r := newRigOf(t, 1<<20)
			r.declare("orders")
			name := r.setAsideOf(77, ofOrders, 50, 100_000)
			files := func() int {
				names, _ := r.disk.ReadDir("/data/aside/" + name)
				return len(names)
			}
			space, err := r.disk.Space("/data")
			must.Succeed(r.t, err)
			r.disk.Limit(int64(space.Total-space.Free) + 1<<20)
			_, err = r.store.Usage() // the store measures its disk
			must.Succeed(r.t, err)
			before, during, calls := files(), 0, 0
			r.before = func() {
				calls++
				r.blocked.Store(calls == 40)
				if calls == 41 {
					during = files()
				}
			}
			out, err := r.Publish(t.Context(), Request{Set: name, Keep: keep})
			if err != nil || out.Published != 50 || out.Kept != keep {
				t.Errorf("keep %v: the result is %+v, %v", keep, out, err)
			}
			if freed := during < before; freed == keep {
				t.Errorf("keep %v: the set had %d files before the alarm, and %d during it", keep, before, during)
			}
		})
	}
}
