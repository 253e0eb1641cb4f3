package origin

import (
	"errors"
	"slices"
	"testing"

	"warren/dataplane/queue/protocol"
	"warren/metadata/base/must"
)

func TestNewSessionNamesEverythingInOrderAndInBatches(t *testing.T) {
	r := newRig(t, Config{Limits: Limits{BatchItems: 2}})
	consumer := r.consume(one, "a")
	r.consume(two, "b")
	r.consume(one, "c")
	ids := r.deliverTo(consumer, 1, 2, 3, 4)
	r.Taken(consumer, 4, 800)
	r.publish(one, 200, 200)
	r.publish(two, 200)
	r.publish(Channel{1, 3}, 200)
	r.LinkDown(master)
	r.Ack(one, ids[:1])
	r.Requeue(one, ids[1:2])
	must.Value(r.Purge(two))(r.t)
	r.relink()
	r.want("origin 1 origin 2", "origin 3", "ack 1", "consumer a consumer b", "consumer c", "holds 2 holds 3", "holds 4", "return 2",
		"attached", "purge after 2.1", "publish 1.1 2.1", "publish 3.1 1.2")
}

func TestMessagesOfOtherSessionsAreIgnored(t *testing.T) {
	r := newRig(t, Config{})
	r.publish(one, 200)
	r.Outputs()
	confirm := func(from protocol.NodeID, epoch, session uint64) {
		r.Handle(from, &protocol.Confirm{Header: protocol.Header{Epoch: epoch, Session: session}, Results: []protocol.Result{{Ref: 1, Last: 1}}})
	}
	confirm(self, 1, 1)
	confirm(master, 2, 1)
	confirm(master, 1, 2)
	r.Handle(self, &protocol.Ready{Header: protocol.Header{Epoch: 1}})
	r.receive(new(r.windows))
	r.LinkUp(master)
	r.LinkUp(protocol.NodeID{Name: "rabbit@other"})
	r.SetMaster(self, 1)
	r.want()
	r.LinkDown(master)
	confirm(master, 1, 1)
	r.want()
}

func TestWhatFailsWithoutAMaster(t *testing.T) {
	resumed := []string{"origin 1", "consumer t", "attached"}
	for name, c := range map[string]struct {
		lose                    func(*Attachment, uint64)
		atOnce, later, withNext []string
	}{
		"down": {
			(*Attachment).Down, []string{"nacked 1-1", "replied down", "cancelled t down"},
			[]string{"nacked 2-2", "replied down"}, []string{"origin 1", "attached"},
		},
		"paused":  {(*Attachment).Pause, []string{"replied down"}, []string{"replied down"}, slices.Concat(resumed, []string{"publish 1.1 1.2"})},
		"awaited": {(*Attachment).Await, nil, nil, slices.Concat(resumed, []string{"depth", "purge", "publish 1.1 1.2"})},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Config{})
			r.consume(one, "t")
			r.publish(one, 200)
			must.Value(r.Depth(two))(r.t)
			r.Outputs()
			c.lose(r.Attachment, 0) // news of an earlier master
			r.want()
			c.lose(r.Attachment, 1)
			r.want(c.atOnce...)
			r.publish(one, 200)
			must.Value(r.Purge(two))(r.t)
			r.receive(&protocol.Ready{})
			r.want(c.later...)
			if r.Attached() {
				t.Error("the node counts as attached without a master")
			}
			r.SetMaster(master, 2)
			r.want("hello")
			r.greetBack()
			r.want(c.withNext...)
		})
	}
}

func TestDeletedQueueConfirmsWhatWaitsAndTakesNothingMore(t *testing.T) {
	r := newRig(t, Config{Limits: Limits{Publishes: 2}})
	r.publish(one, 200, 200)
	r.wantBlocked(one)
	r.Outputs()
	r.Delete()
	r.want("confirmed 1-2 deleted", "unblocked 1")
	r.SetMaster(master, 2)
	r.want()
	_, publishErr := r.Publish(one, sized(200))
	_, consumeErr := r.Consume(one, Consume{})
	_, getErr := r.Get(one, false)
	for _, err := range []error{publishErr, consumeErr, getErr} {
		if !errors.Is(err, ErrClosed) {
			t.Errorf("got %v, want ErrClosed", err)
		}
	}
}

func TestMasterEndsOneConsumer(t *testing.T) {
	r := newRig(t, Config{})
	r.consume(one, "a")
	r.receive(&protocol.Cancelled{Consumer: r.consume(one, "b"), Code: protocol.ErrExclusiveConsumer})
	r.want("cancelled b exclusive")
	if r.ConsumerID(one, "a") == 0 || r.ConsumerID(one, "b") != 0 || r.ConsumerID(two, "a") != 0 {
		t.Error("a alone should be left")
	}
}

func TestAbandonedCallsAreUndone(t *testing.T) {
	r := newRig(t, Config{})
	r.Abandon(must.Value(r.Consume(one, Consume{}))(r.t))
	r.Abandon(must.Value(r.PrepareExpiry(one))(r.t))
	get := must.Value(r.Get(one, false))(r.t)
	r.Abandon(get)
	r.Abandon(get)
	r.receive(&protocol.Reply{ID: get, Get: &protocol.Deliver{Items: []protocol.DeliverItem{{Position: protocol.Position{Epoch: 1, Seq: 5}}}}})
	r.want("consume", "cancel", "prepare", "abort", "get", "return 5-5 unseen")
}

func TestPrefetchIsSentOnlyWhenItChanges(t *testing.T) {
	r := newRig(t, Config{})
	r.consume(one, "t")
	r.SetPrefetch(one, "t", 0)
	r.SetPrefetch(one, "unknown", 5)
	r.want()
	r.SetPrefetch(one, "t", 5)
	if got := r.Outputs()[0].Message.(*protocol.Call).Consumer.Prefetch; got != 5 {
		t.Errorf("the master is told a prefetch of %d, want 5", got)
	}
}
