package queueproxy

import (
	"testing"

	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
)

// Only a client's own acknowledgement, on a channel that passes no message on, may stand in for the disks.
func TestWhichAcknowledgementsAreFinal(t *testing.T) {
	const consumed = `{"confirm-when":"stored-or-consumed"}`
	ack := func(ch *Channel, p *Proxy, ids []uint64) { ch.Settle(p, protocol.Acked, ids) }
	for name, tc := range map[string]struct {
		policy string
		settle func(ch *Channel, p *Proxy, ids []uint64)
		final  int
	}{
		"a consumer":         {consumed, ack, 1},
		"the default policy": {`{"confirm-when":"stored"}`, ack, 0},
		"a rejection":        {consumed, func(ch *Channel, p *Proxy, ids []uint64) { ch.Settle(p, protocol.Rejected, ids) }, 0},
		"a written delivery": {consumed, (*Channel).Ack, 0},
		"a pre-settled one":  {consumed, (*Channel).AutoAck, 0},
		"a channel that has published": {consumed, func(ch *Channel, p *Proxy, ids []uint64) {
			ch.Publish([]*Proxy{p}, 0, text("result"))
			ack(ch, p, ids)
		}, 0},
		"a channel with a deferred publish": {consumed, func(ch *Channel, p *Proxy, ids []uint64) {
			ch.NoteDeferredPublish()
			ack(ch, p, ids)
		}, 0},
		"a shovel": {consumed, func(ch *Channel, p *Proxy, ids []uint64) {
			ch.ExpectResends()
			ack(ch, p, ids)
		}, 0},
	} {
		r, c := newRig(t), newClient()
		r.meta.SetPolicy(".", tc.policy)
		id, p := r.queue("q")
		publisher := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, c)
		publisher.Publish([]*Proxy{p}, 1, text("task"))
		publisher.Flush()
		c.await(t, "1 true")
		worker := r.table.NewChannel(origin.Channel{Connection: 2, Channel: 1}, c)
		d, _, err := worker.Get(t.Context(), p, false)
		if err != nil || d == nil {
			t.Fatalf("%s: got %v, %v", name, d, err)
		}
		tc.settle(worker, p, []uint64{d.ID})
		worker.Flush()
		if got := r.queues.FinalAcks(id); got != tc.final {
			t.Errorf("%s: %d final acknowledgements, want %d", name, got, tc.final)
		}
	}
}
