package salvage

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/selection"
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
