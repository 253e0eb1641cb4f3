package queueproxy

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

func TestPublisherTellsConfirmedRefusedAndUnansweredApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		args, err := field.AppendTable(nil, door.Table{"x-max-length": int32(0), "x-overflow": "reject-publish"})
		if err != nil {
			t.Fatal(err)
		}
		full := r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "full", Durable: true, Node: brokertest.Self, Arguments: args}).Queue
		_, healthy := r.queue("healthy")
		slowID, slow := r.queue("slow")
		r.queues.Hold(slowID)

		p := NewPublisher(r.table.NewInternalChannel)
		for _, target := range []*Proxy{healthy, r.table.Proxy(backingqueue.ID(full)), slow} {
			if _, err := p.Publish(t.Context(), []*Proxy{target}, text("x")); err != nil {
				t.Fatal(err)
			}
		}
		expect := func(confirmed ...bool) {
			t.Helper()
			got := []bool{p.Confirmed(1), p.Confirmed(2), p.Confirmed(3)}
			if !slices.Equal(got, confirmed) || !slices.Equal(p.Refused(), []uint64{2}) {
				t.Errorf("confirmed %v and refused %v, want %v and [2]", got, p.Refused(), confirmed)
			}
		}
		limited, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := p.AwaitAnswers(limited); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the wait for a queue that does not answer ended with %v", err)
		}
		expect(true, false, false)

		r.queues.Release(slowID)
		if err := p.AwaitAnswers(t.Context()); err != nil {
			t.Fatal(err)
		}
		expect(true, false, true)
	})
}
