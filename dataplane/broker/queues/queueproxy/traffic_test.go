package queueproxy

import (
	"fmt"
	"slices"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// watchedNode notes the messages that the proxies send.
type watchedNode struct {
	*brokertest.Queues
	sent []string
}

func (n *watchedNode) Send(to protocol.NodeID, id backingqueue.ID, m protocol.Message, more bool) int64 {
	n.sent = append(n.sent, fmt.Sprintf("%T %t", m, more))
	return n.Queues.Send(to, id, m, more)
}

func TestAcknowledgementSharesAWriteWithTheNextGet(t *testing.T) {
	r := newRig(t)
	n := &watchedNode{Queues: r.queues}
	r.table.cfg.Node = n
	_, q := r.queue("q")
	c := newClient()
	ch := r.table.NewInternalChannel(c)
	ch.Publish([]*Proxy{q}, 1, text("job"))
	d, _, err := ch.Get(t.Context(), q, false)
	must.Succeed(t, err)
	c.await(t, "1 true")
	q.do(func(*origin.Attachment) { n.sent = nil })
	ch.Settle(q, protocol.Acked, []uint64{d.ID})
	_, _, err = ch.Get(t.Context(), q, false)
	must.Succeed(t, err)
	q.do(func(*origin.Attachment) {
		if want := []string{"*protocol.Ack true", "*protocol.Call false"}; !slices.Equal(n.sent, want) {
			t.Errorf("sent %q, want %q", n.sent, want)
		}
	})
}

func TestNodeThatDoesNotUseANewQueueDoesNotAttach(t *testing.T) {
	for ready, attaches := range map[protocol.Ready]bool{
		{Header: protocol.Header{Epoch: 1}}:             false,
		{Header: protocol.Header{Epoch: 1}, Wait: true}: true,
		{Header: protocol.Header{Epoch: 2}}:             true,
	} {
		r := newRig(t)
		id := r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "q", Durable: true, Node: brokertest.Self}).Queue
		n := &slowNode{Queues: r.queues, knows: true, sent: make(chan protocol.Message, 8)}
		New(t.Context(), Config{Self: self, Node: n}).Receive(self, backingqueue.ID(id), &ready)
		if got := len(n.sent) > 0; got != attaches {
			t.Errorf("the node attaches after %+v: %t", ready, got)
		}
	}
}
