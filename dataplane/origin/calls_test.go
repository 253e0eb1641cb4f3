package origin

import (
	"testing"

	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
)

// lastSent returns the last message of a type among the outputs since the last call.
func lastSent[M protocol.Message](r *rig) (last M) {
	r.t.Helper()
	found := false
	for _, o := range r.Outputs() {
		if m, ok := o.Message.(M); ok {
			last, found = m, true
		}
	}
	if !found {
		r.t.Fatalf("no %T was sent", last)
	}
	return last
}

func TestRefusedOrCancelledConsumerIsForgotten(t *testing.T) {
	r := newRig(t, Config{})
	r.receive(&protocol.Reply{ID: must.Value(r.Consume(one, Consume{Tag: "refused"}))(r.t), Code: protocol.ErrExclusiveConsumer})
	id := r.consume(one, "cancelled")
	call := must.Value(r.Cancel(one, "cancelled"))(r.t)
	if got := lastSent[*protocol.Call](r).Consumer.ID; got != id {
		t.Errorf("the cancel names the consumer %d, want %d", got, id)
	}
	r.receive(&protocol.Reply{ID: call})
	for _, tag := range []string{"refused", "cancelled"} {
		if r.ConsumerID(one, tag) != 0 {
			t.Errorf("the %s consumer is still there", tag)
		}
	}
}

func TestPrefetchChangesOnlyThePendingCallOfItsConsumer(t *testing.T) {
	r := newRig(t, Config{})
	must.Value(r.Consume(one, Consume{Tag: "a", Prefetch: 1}))(r.t)
	must.Value(r.Consume(one, Consume{Tag: "b", Prefetch: 2}))(r.t)
	r.SetPrefetch(one, "a", 7)
	if a, b := r.calls[0].Consumer.Prefetch, r.calls[1].Consumer.Prefetch; a != 7 || b != 2 {
		t.Errorf("the calls have the prefetches %d and %d, want 7 and 2", a, b)
	}
}

func TestQuotaCountsFromTheBeginningOfTheSession(t *testing.T) {
	r := newRig(t, Config{})
	r.deliverTo(r.consume(one, "a"), 1, 2)
	r.relink()
	r.SetCredit(one, "a", 5)
	r.SetCredit(one, "unknown", 9)
	if got := lastSent[*protocol.Call](r).Consumer.Quota; got != 3 {
		t.Errorf("the quota is %d, want 3", got)
	}
}

func TestCallWaitsForNoPublishThatIsAnswered(t *testing.T) {
	r := newRig(t, Config{})
	r.publish(one, 200, 200)
	r.answer(protocol.Result{Ref: 1, Last: 1})
	if all, answered := r.Publishes(); all != 2 || answered != 1 {
		t.Errorf("%d of %d publishes are answered, want 1 of 2", answered, all)
	}
	r.answer(protocol.Result{Ref: 1, Last: 2})
	r.Outputs()
	call := must.Value(r.Get(one, false))(r.t)
	r.receive(&protocol.Reply{ID: call, Get: &protocol.Deliver{}})
	r.want("get", "replied")
}

func TestDeliveryIsNamedByItsOriginAndItsEpoch(t *testing.T) {
	r := newRig(t, Config{})
	consumer := r.consume(one, "a")
	r.receive(&protocol.Deliver{Origins: []backingqueue.OriginID{letterAt(1), letterAt(2)}, Items: []protocol.DeliverItem{
		{Consumer: consumer, Position: protocol.Position{Epoch: 1, Seq: 7}, Origin: 2},
	}})
	if got := r.Outputs()[0].Deliveries[0].Position; got != 7+epochStride {
		t.Errorf("the position is %d, want %d", got, 7+epochStride)
	}
	if got := r.heldDeliveries()[0].Origin; got != letterAt(2) {
		t.Errorf("the origin is %v, want %v", got, letterAt(2))
	}
}

func TestOnlyAnotherNodeAsMasterCancelsTheConsumersThatAskedForIt(t *testing.T) {
	r := newRig(t, Config{})
	r.consume(one, "stays")
	r.receive(&protocol.Reply{ID: must.Value(r.Consume(one, Consume{Tag: "goes", CancelOnFailover: true}))(r.t)})
	must.Value(r.Consume(one, Consume{Tag: "pending", CancelOnFailover: true}))(r.t)
	r.Outputs()
	r.SetMaster(master, 2)
	r.want("hello")
	r.SetMaster(protocol.NodeID{Name: "another"}, 3)
	r.want("cancelled goes")
}

func TestMasterMayAskForANewSession(t *testing.T) {
	r := newRig(t, Config{})
	r.receive(&protocol.Ready{})
	r.want("hello")
	r.Handle(master, &protocol.Ready{}) // of an earlier epoch
	r.want()
	r.Down(1)
	if r.Master() != master {
		t.Errorf("the last master is %v, want %v", r.Master(), master)
	}
}

func TestReturnsThatAPauseAcknowledgesAreNotRepeated(t *testing.T) {
	r := newRig(t, Config{})
	for _, id := range r.deliverTo(r.consume(one, "a"), 1, 2) {
		r.Requeue(one, []uint64{id})
		r.Outputs()
	}
	r.receive(&protocol.Pause{Returns: 1})
	r.relink()
	if refs := lastSent[*protocol.Ack](r).Refs; len(refs) != 1 || refs[0].Seq != 2 {
		t.Errorf("the returns %v are repeated, want only that of position 2", refs)
	}
	r.Requeue(one, r.deliverTo(r.ConsumerID(one, "a"), 3))
	r.receive(&protocol.Pause{Returns: r.recent.acks})
	r.relink()
	r.want("consumer a", "grant 0/0 1/3400", "attached")
}

func TestNackedPublishesAreAnsweredOnce(t *testing.T) {
	r := newRig(t, Config{})
	r.publish(one, 200, 200, 200)
	r.Outputs()
	nack := protocol.Result{Ref: 1, First: 2, Last: 2, Nack: true}
	r.answer(nack, nack)
	r.want("nacked 2-2")
	r.answer(protocol.Result{Ref: 1, Last: 3})
	r.want("confirmed 1-1", "confirmed 3-3")
}

func TestOriginIsNotClosedOverABrokenLink(t *testing.T) {
	r := newRig(t, Config{})
	r.publish(one, 200)
	r.answer(protocol.Result{Ref: 1, Last: 1})
	r.LinkDown(master)
	r.Outputs()
	r.CloseChannel(one)
	r.Ack(one, []uint64{1})
	r.want()
}

func TestPublishesThatWaitForCreditAreNotLimitedLikeThoseOfAFullLink(t *testing.T) {
	r := newRig(t, Config{Limits: Limits{Unsent: 100}})
	r.windows.Publish = protocol.Credit{}
	r.relink()
	r.publish(one, 200)
	if r.Blocked() {
		t.Error("publishers are blocked although the link has room")
	}
}
