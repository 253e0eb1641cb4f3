package origin

import (
	"testing"

	"warren/dataplane/queue/protocol"
	"warren/metadata/base/must"
)

func TestCreditGoesBackAtHalfTheWindow(t *testing.T) {
	r := newRig(t, Config{})
	consumer := r.consume(one, "t")
	r.deliverTo(consumer, 1, 2, 3, 4)
	r.Taken(consumer, 1, 200)
	r.want()
	r.Taken(consumer, 1, 200)
	r.want("grant 2/400")
	r.Taken(consumer, 1, 200)
	r.want()

	r = newRig(t, Config{})
	r.windows.Consumer = protocol.Credit{Count: 100, Bytes: 800}
	r.relink()
	consumer = r.consume(one, "t")
	r.deliverTo(consumer, 1, 2, 3, 4)
	for range 2 {
		r.Taken(consumer, 1, 200)
		r.want()
		r.Taken(consumer, 1, 200)
		r.want("grant 2/400")
	}
}

func TestConsumerThatHasReadEverythingSaysSoWhileMemoryIsShort(t *testing.T) {
	short := true
	r := newRig(t, Config{MemoryShort: func() bool { return short }})
	r.windows.Consumer.Count = 100
	r.relink()
	consumer := r.consume(one, "t")
	r.deliverTo(consumer, 1)
	short = false
	r.deliverTo(consumer, 2)
	r.Taken(consumer, 1, 200)
	r.want()
	r.Taken(consumer, 1, 200)
	r.want("grant 2/400")
	r.deliverTo(consumer, 3)
	r.Taken(consumer, 1, 200)
	r.want()
}

func TestUnreadDeliveriesKeepTheirPartOfANewWindow(t *testing.T) {
	r := newRig(t, Config{})
	consumer := r.consume(one, "t")
	r.deliverTo(consumer, 1, 2, 3, 4)
	r.Taken(consumer, 1, 200)
	r.relink()
	r.want("consumer t", "grant 0/0 1/3400", "holds 1 holds 2 holds 3 holds 4", "attached")
}

func TestDeliveriesAreGroupedByChannelAndGoBackWithoutAConsumer(t *testing.T) {
	r := newRig(t, Config{})
	first, second := r.consume(one, "t"), r.consume(two, "t")
	m := &protocol.Deliver{}
	for i, consumer := range []uint64{first, first, second, 99, second} {
		m.Items = append(m.Items, protocol.DeliverItem{Consumer: consumer, Position: protocol.Position{Epoch: 1, Seq: uint64(i + 1)}})
	}
	r.receive(m)
	r.want("2 deliveries to 1", "1 deliveries to 2", "return 4-4 unseen", "1 deliveries to 2")
}

func TestOnlyDeliveriesWithTheSameVerdictShareAnAck(t *testing.T) {
	r := newRig(t, Config{Limits: Limits{BatchItems: 2}})
	ids := r.deliverTo(r.consume(one, "t"), 1, 2, 3, 4, 5, 6, 7, 8, 9, 10)
	r.Ack(one, append([]uint64{99}, ids[:3]...))
	r.Reject(one, ids[3:4])
	r.Annotate(one, ids[4], []byte("note"))
	r.Requeue(one, ids[4:6])
	r.Return(one, ids[6:7], Return{})
	r.MarkUnseen(one, ids[7:8])
	r.Ack(one, ids[7:8])
	r.Return(one, ids[8:9], Return{Cause: protocol.Failed})
	r.Return(one, ids[9:], Return{})
	r.want("ack 1-2", "ack 3-3", "reject 4-4", "return 5-5 note", "return 6-6", "return 7-7", "return 8-8 unseen", "return 9-9", "return 10-10")
}

func TestAcknowledgementsAreSettledForGoodInOrder(t *testing.T) {
	r := newRig(t, Config{})
	want := func(all, forGood uint64, idle bool) {
		t.Helper()
		if gotAll, gotForGood := r.Settled(); gotAll != all || gotForGood != forGood || r.Idle() != idle {
			t.Fatalf("settled %d, for good %d, idle %t; want %d, %d, %t", gotAll, gotForGood, r.Idle(), all, forGood, idle)
		}
	}
	want(0, 0, true)
	ids := r.deliverTo(r.consume(one, "t"), 1, 2, 3)
	want(0, 0, false)
	r.Ack(one, ids[:2])
	r.Reject(one, ids[2:])
	r.CloseChannel(one)
	r.receive(&protocol.Confirm{AckStable: 1})
	want(3, 2, false)
	r.receive(&protocol.Confirm{AckStable: 2})
	want(3, 3, true)
}

func TestAttachmentIsNotIdleWhileItKeepsAnything(t *testing.T) {
	for name, keep := range map[string]func(*rig){
		"publish": func(r *rig) { r.publish(one, 200) },
		"letter":  func(r *rig) { r.letters(1) },
		"return":  func(r *rig) { r.deliverTo(r.consume(one, "t"), 1); r.LinkDown(master) },
	} {
		r := newRig(t, Config{})
		keep(r)
		r.CloseChannel(one)
		if r.Idle() {
			t.Errorf("the attachment is idle although it keeps a %s", name)
		}
	}
}

func TestClosingChannelStopsItsConsumersBeforeItsMessagesGoBack(t *testing.T) {
	r := newRig(t, Config{})
	r.deliverTo(r.consume(one, "t"), 1, 2, 3)
	r.consume(two, "t")
	must.Value(r.Depth(two))(r.t)
	must.Value(r.PrepareDelete(one, false, false))(r.t)
	must.Value(r.Depth(one))(r.t)
	r.Outputs()
	r.CloseChannel(one)
	r.want("grant 0/0", "return 1-3", "cancel", "abort")
	r.CloseChannel(two)
	r.want("cancel")
}

func TestOnlyTheLatestReturnsThatCountAreRepeated(t *testing.T) {
	r := newRig(t, Config{Limits: Limits{RecentReturns: 3}})
	consumer := r.consume(one, "t")
	ids := r.deliverTo(consumer, 1, 2, 3, 4, 5, 6)
	r.MarkUnseen(one, ids[4:5])
	r.Requeue(one, ids[:5])
	r.RequeueWithoutPenalty(one)
	r.Requeue(one, ids[5:])
	r.deliverTo(consumer, 3)
	r.Taken(consumer, 7, 1400)
	r.relink()
	r.want("return 2 4", "consumer t", "holds 3", "attached")
}
