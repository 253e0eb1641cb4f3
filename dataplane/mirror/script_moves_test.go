package mirror

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	"warren/dataplane/gm"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// A master promoted without being synchronised nacks a repeat at or below its table's number unless it holds the message; so
// does a mirror that it synchronised and that is promoted after it.
func TestLossyPromotion(t *testing.T) {
	g := newRig(t, mB, nil)
	g.assign(2, 1, mA, 1, mA, mB)
	g.must(g.rep.Output(gm.Output{Kind: gm.Joined}))
	g.hear(mA, encodeOrigins(true, []originLine{{origin: backingqueue.Origin{Ref: 1, ID: chX, Number: 2}}}))
	g.hear(mA, encodePosition(&op{epoch: 1, seq: 3, oldest: 1, count: 2, ref: 2, members: []gm.Member{mB}, epochs: []epochStart{{1, 1}}}))
	g.hear(mA, pubOp(3, 3, "m3"))
	a := Assignment{Mirrored: true, Status: Running, View: gm.View{Version: 5, Members: []gm.Member{mB, mC}}, Synchronised: []bool{true, false}, Master: mB, Epoch: 2, LastLossEpoch: 2}
	g.must(g.rep.Assign(a))
	g.closed(mA)
	g.must(g.rep.LeaseGrantsExpired(5))
	g.role(Master)
	if tm := g.terms[0]; !tm.Lossy || tm.Lost != 2 {
		t.Fatalf("term %+v", tm)
	}
	if n, more := g.rep.Losses(); n != 2 || more {
		t.Fatalf("losses %d, %v", n, more)
	}
	if wanted := g.rep.LostPositions(); wanted != "1-2" || g.rep.meta.floor != (floor{}) {
		t.Fatalf("it wants %s, and has the floor %+v", wanted, g.rep.meta.floor)
	}
	g.attach(1)
	g.publish(1, queue.PublishLost)
	g.publish(2, queue.PublishLost)
	if seq := g.publish(3, queue.PublishDuplicate); seq != 3 {
		t.Fatalf("at %d", seq)
	}
	g.publish(4, queue.PublishStored)

	h := newRig(t, mC, nil)
	a.Synchronised[1] = false
	h.must(h.rep.Assign(a))
	h.must(h.rep.Output(gm.Output{Kind: gm.Joined, Baselines: []gm.Baseline{{Sender: mA}, {Sender: mB}, {Sender: mC}}}))
	h.closed(mA)
	for _, m := range g.sent {
		h.hear(mB, m.payload)
	}
	h.hear(mB, encodeSyncEnd(0, 0, []gm.Member{mC}))
	h.assign(6, 3, mC, 1, mC)
	h.closed(mB)
	h.role(Master)
	h.attach(1)
	h.publish(1, queue.PublishLost)
	h.publish(4, queue.PublishDuplicate)
	h.attach(5)
	if len(h.rep.meta.losses) != 0 {
		t.Fatal("a loss is remembered that no repeat can ask for")
	}
	if n, more := h.rep.Losses(); n != 2 || more {
		t.Fatalf("its mirror counts %d, %v", n, more)
	}
}

// What a copy lacks is known after its store was opened again; where part of the disk is lost, or the stream's beginning was never
// heard, nobody knows what a promotion costs, and it says so.
func TestLossIsKnownOrNot(t *testing.T) {
	for name, c := range map[string]struct {
		position, damaged bool
		lost              int
		messages          uint64
	}{
		"opened again":         {position: true, lost: 3, messages: 3},
		"damaged":              {position: true, damaged: true, lost: -1, messages: 3},
		"nothing heard at all": {lost: -1},
	} {
		g := newRig(t, mB, nil)
		g.assign(2, 1, mA, 1, mA, mB)
		g.must(g.rep.Output(gm.Output{Kind: gm.Joined}))
		if c.position {
			g.hear(mA, encodeOrigins(true, nil))
			g.hear(mA, encodePosition(&op{epoch: 1, seq: 4, oldest: 1, count: 3, ref: 2, members: []gm.Member{mB}, epochs: []epochStart{{1, 1}}}))
		}
		g.must(g.rep.Close())
		g.open(mB, c.damaged)
		g.must(g.rep.Assign(Assignment{
			Mirrored: true, Status: Running, View: gm.View{Version: 5, Members: []gm.Member{mB}}, Synchronised: []bool{true}, Master: mB, Epoch: 2, LastLossEpoch: 2,
		}))
		g.must(g.rep.LeaseGrantsExpired(5))
		g.role(Master)
		if tm := g.terms[0]; !tm.Lossy || tm.Lost != c.lost {
			t.Errorf("%s: term %+v", name, tm)
		}
		if n, more := g.rep.Losses(); n != c.messages || more != (c.lost < 0) {
			t.Errorf("%s: losses %d, %v", name, n, more)
		}
	}
}

// A planned move: MasterEnds, stable, TransferMaster; the new master acts only once it has delivered MasterEnds.
func TestTransfer(t *testing.T) {
	g := newRig(t, mA, nil)
	g.assign(2, 1, mA, 2, mA, mB)
	g.attach(1)
	g.publish(1, queue.PublishStored)
	if err := g.rep.HandOver(mC); !errors.Is(err, ErrNoTarget) {
		t.Fatalf("hand over to a stranger: %v", err)
	}
	g.must(g.rep.HandOver(mB))
	g.role(Ending)
	if _, _, err := g.rep.Backing().Publish(chX, backingqueue.Entry{Number: 2}); !errors.Is(err, ErrNotActing) {
		t.Fatalf("publish while ending: %v", err)
	}
	g.progress(g.number-1, 0)
	if len(g.proposed) != 0 {
		t.Fatal("TransferMaster before MasterEnds is stable")
	}
	g.progress(g.number, g.number)
	if !reflect.DeepEqual(g.proposed, []state.Command{transferMaster(1, mB)}) {
		t.Fatalf("proposed %+v", g.proposed)
	}
	g.wants("from the proposal on nothing is confirmed")

	h := newRig(t, mB, nil)
	h.mirror(0)
	h.assign(2, 2, mB, 2, mA, mB)
	h.role(Promoting)
	h.hear(mA, encodeMasterEnds(1))
	h.role(Master)
	if !slices.Equal(h.awaited, []awaited{{mA, h.from[mA]}}) {
		t.Fatalf("the old master must not wait for this disk: awaited %+v", h.awaited)
	}

	g.assign(2, 2, mB, 2, mA, mB) // the transfer has committed
	g.role(Mirror)
	if !slices.Equal(g.resigned, []Resignation{Suspended, Deposed}) {
		t.Fatalf("resigned %v", g.resigned)
	}
	g.hear(mB, encodeNewMaster(2, 2, 0, lostMessages{}))
	g.hear(mB, pubOp(2, 2, "m2"))
	if st := g.rep.Store().Stats(); st.Messages != 2 {
		t.Fatalf("the old master does not follow: %+v", st)
	}
}

// A member behind a lossy link may take seconds to say that its grants are clear. Only an unplanned promotion needs that answer.
func TestOnlyAnUnplannedPromotionWaitsForGrants(t *testing.T) {
	for _, planned := range []bool{true, false} {
		g := newRig(t, mB, nil)
		g.mirror(0)
		want := Promoting
		if planned {
			g.hear(mA, encodeMasterEnds(1))
			want = Master
		}
		g.must(g.rep.Assign(Assignment{
			Mirrored: true, Status: Running, View: gm.View{Version: 9, Members: []gm.Member{mB}}, Synchronised: []bool{true}, Master: mB, Epoch: 2,
		}))
		g.closed(mA)
		g.role(want)
	}
}

func TestOneKeepMasterIsUnderWayAtATime(t *testing.T) {
	g := newRig(t, mA, nil)
	g.assign(2, 1, mA, 2, mA, mB)
	g.must(g.rep.HandOver(mB))
	g.rep.HandOverTimeout()
	g.rep.HandOverTimeout()
	if !reflect.DeepEqual(g.proposed, []state.Command{keepMaster(2, mA)}) {
		t.Fatalf("two timeouts have proposed %+v", g.proposed)
	}
	g.must(g.rep.ProposalFailed(keepMaster(2, mA)))
	g.rep.HandOverTimeout()
	if !reflect.DeepEqual(g.proposed, []state.Command{keepMaster(2, mA), keepMaster(2, mA)}) {
		t.Fatalf("after the failure of the first proposal, there are %+v", g.proposed)
	}
}

// A transfer whose proposal times out: KeepMaster commits first, and the old master resumes with a NewMaster of its own.
func TestKeepMaster(t *testing.T) {
	g := newRig(t, mA, nil)
	g.assign(2, 1, mA, 2, mA, mB)
	g.attach(1)
	g.publish(1, queue.PublishStored)
	g.must(g.rep.HandOver(mB))
	g.progress(g.number, 0)
	g.rep.HandOverTimeout()
	if !reflect.DeepEqual(g.proposed, []state.Command{transferMaster(1, mB), keepMaster(2, mA)}) {
		t.Fatalf("proposed %+v", g.proposed)
	}
	g.role(Ending)
	a := Assignment{Mirrored: true, Status: Running, View: gm.View{Version: 2, Members: []gm.Member{mA, mB}}, Synchronised: []bool{true, true}, Master: mA, Epoch: 2}
	g.must(g.rep.Assign(a))
	g.role(Master)
	if o := g.lastOf(opNewMaster); o.epoch != 2 || o.seq != 2 {
		t.Fatalf("NewMaster %+v", o)
	}
	g.attach(1)
	g.publish(1, queue.PublishDuplicate)
	g.progress(g.number, g.number)
	g.wants("after resuming", "confirm 1")
}

// The policy makes a living queue mirrored, and back: nothing pending is lost, and the local disk decides while there is no ring.
func TestUnmirroredAndBack(t *testing.T) {
	g := newRig(t, mA, nil)
	a := Assignment{Status: Running, View: gm.View{Version: 1, Members: []gm.Member{mA}}, Synchronised: []bool{true}, Master: mA, Epoch: 1}
	g.must(g.rep.Assign(a))
	g.role(Master)
	g.attach(1)
	g.publish(1, queue.PublishStored)
	g.flush()
	g.wants("not durable")
	if len(g.store.SyncPending()) != 1 {
		t.Fatal("no sync was asked for")
	}
	g.leases = false // nobody can take the place of an unmirrored queue
	g.sync()
	g.wants("durable", "confirm 1")
	g.leases = true
	g.publish(2, queue.PublishStored)
	a.Mirrored = true
	g.must(g.rep.Assign(a))
	if !g.ring {
		t.Fatal("no ring")
	}
	op, err := g.rep.Backing().Remove([]backingqueue.Range{{First: 1, Last: 1}}, queue.ReasonAcked, 0)
	g.must(err)
	g.publish(3, queue.PublishStored)
	g.sync()
	g.wants("the ring has not spoken", "confirm 2")
	g.publish(4, queue.PublishStored)
	a.Mirrored = false
	g.must(g.rep.Assign(a))
	if g.ring || op != 1 {
		t.Fatal("still in the ring")
	}
	g.flush()
	g.wants("the disk decides again", "confirm 3", "stable 1")
	g.sync()
	g.wants("durable again", "confirm 4")
}

// The next master of a planned move flags only what it has heard of, so it must hear of the marks that found the ring full.
func TestMarksOfAFullRingAreHandedOver(t *testing.T) {
	g := newRig(t, mA, nil)
	g.assign(2, 1, mA, 2, mA, mB)
	g.attach(1)
	for number := range uint64(4) {
		g.publish(1+number, queue.PublishStored)
	}
	g.full = true
	want := []backingqueue.Range{{First: 2, Last: 2}, {First: 4, Last: 4}}
	g.must(g.rep.Backing().Delivered([]backingqueue.Range{{First: 1, Last: 1}}, false)) // waits in the outbox
	g.must(g.rep.Backing().Delivered(want, false))
	g.full = false
	g.must(g.rep.Output(gm.Output{Kind: gm.WindowOpen}))
	g.must(g.rep.HandOver(mB))
	if got := g.lastOf(opDelivered).ranges; !slices.Equal(got, want) {
		t.Errorf("the last marks on the ring are %v, want %v", got, want)
	}
}

// What the ring does not take waits in order; publishes are answered PublishWindowFull until it is gone.
func TestOutbox(t *testing.T) {
	g := newRig(t, mA, nil)
	g.assign(2, 1, mA, 2, mA, mB)
	g.attach(1)
	g.publish(1, queue.PublishStored)
	g.sync()
	g.full = true
	g.publish(2, queue.PublishWindowFull)
	op, err := g.rep.Backing().Remove([]backingqueue.Range{{First: 1, Last: 1}}, queue.ReasonAcked, 0)
	g.must(err)
	sent := g.number
	g.progress(sent, sent)
	g.wants("the removal is not sent", "confirm 1")
	g.full = false
	g.publish(2, queue.PublishWindowFull) // it must not overtake
	g.must(g.rep.Output(gm.Output{Kind: gm.WindowOpen}))
	g.wants("sent", "open")
	g.progress(g.number-1, g.number-1)
	g.wants("the removal is not stable")
	g.progress(g.number, g.number)
	g.wants("stable", "stable 1")
	if op != 1 || g.lastOf(opRemove).count != 1 {
		t.Fatal("removal")
	}
	g.publish(2, queue.PublishStored)
}

// A copy that lost what it vouched for says so, and does not act when it is named master while another is synchronised.
func TestDamagedDoesNotAct(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(3)
	g.sync()
	g.must(g.rep.Close())
	g.must(g.store.Damage(simQueue, backingqueue.Range{First: 2, Last: 9}))
	b2 := member3("b", 2, 9)
	h := newRig(t, b2, g.store)
	h.assign(9, 2, b2, 2, b2, mC)
	h.role(Promoting)
	if len(h.proposed) != 1 || !unsynchronised(h.proposed[0], b2) {
		t.Fatalf("proposed %+v", h.proposed)
	}
	a := Assignment{Mirrored: true, Status: Running, View: gm.View{Version: 10, Members: []gm.Member{b2}}, Synchronised: []bool{true}, Master: b2, Epoch: 3, LastLossEpoch: 3}
	h.must(h.rep.Assign(a))
	h.closed(mC)
	h.must(h.rep.LeaseGrantsExpired(10))
	h.role(Master)
	if !h.terms[0].Lossy {
		t.Fatal("the loss is not counted")
	}
}

// A mirror whose stream jumped stops vouching and asks for a new position.
func TestBaselineRaised(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(2)
	g.must(g.rep.Output(gm.Output{Kind: gm.BaselineRaised, Sender: mA, From: 5, Number: 9}))
	g.lastOf(opNeedPosition)
	if len(g.proposed) != 1 || g.rep.Synchronised() {
		t.Fatalf("proposed %+v", g.proposed)
	}
	position := encodePosition(&op{epoch: 1, seq: 8, members: []gm.Member{mB}, epochs: []epochStart{{1, 1}}})
	g.hear(mA, encodeOrigins(true, nil))
	g.must(g.rep.Output(gm.Output{Kind: gm.BaselineRaised, Sender: mA, From: 10, Number: 11}))
	sent := len(g.sent)
	g.hear(mA, position)
	if len(g.sent) != sent+1 || g.rep.Synchronised() {
		t.Fatal("took a position whose table of origins may have been jumped over")
	}
	g.hear(mA, encodeOrigins(true, nil))
	g.hear(mA, position)
	if st := g.rep.Store().Stats(); st.Messages != 0 || !g.rep.Synchronised() {
		t.Fatalf("after the new position: %+v", st)
	}
}

// Origins of a node that went down are closed, by the master that sees it and by one that is promoted after.
func TestNodeDownClosesOrigins(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(1)
	g.hear(mA, encodeOriginOpened(2, 4, backingqueue.OriginID{Connection: 9, Channel: 3})) // the source of a dead letter
	g.down["x"], g.down[""] = true, true
	g.assign(5, 2, mB, 1, mB)
	g.closed(mA)
	g.lastOf(opOriginClosed)
	if n := len(g.rep.Store().Origins()); n != 1 {
		t.Fatalf("%d origins are left", n)
	}
	g.attach(1) // another life of the same name
	g.must(g.rep.NodeDown("x", 1))
	if n := len(g.rep.Store().Origins()); n != 1 {
		t.Fatalf("%d origins are left", n)
	}
	if os := g.rep.Backing().(queue.OriginTable).Origins(); len(os) != 1 || os[0].Ref != 2 || os[0].Number != 4 {
		t.Fatalf("table %+v", os)
	}
	g.publishUnknown()
	g.must(g.rep.Output(gm.Output{Kind: gm.Expelled}))
	g.role(Expelled)
	if !slices.Equal(g.resigned, []Resignation{Stopped}) || g.ring {
		t.Fatalf("resigned %v, in the ring %v", g.resigned, g.ring)
	}
}

func (g *rig) publishUnknown() {
	g.t.Helper()
	if _, _, err := g.rep.Backing().Publish(chX, backingqueue.Entry{Number: 1}); !errors.Is(err, ErrUnknownOrigin) {
		g.t.Fatalf("publish of an unknown origin: %v", err)
	}
}

// If all the elders of a view died before the joiner had its baseline, the queue goes on with what the joiner held when it joined.
func TestEldersDied(t *testing.T) {
	for name, c := range map[string]struct {
		joined    bool
		priorLoss uint64
	}{"joined": {true, 0}, "never joined": {false, 0}, "a loss in its absence": {false, 2}} {
		g := newRig(t, mB, nil)
		g.mirror(3)
		g.sync()
		g.must(g.rep.Close())

		b2 := member3("b", 2, 9)
		h := newRig(t, b2, g.store)
		a := Assignment{Mirrored: true, Status: Running, View: gm.View{Version: 9, Members: []gm.Member{mC, b2}}, Synchronised: []bool{true}, Master: mC, Epoch: 3, LastLossEpoch: c.priorLoss}
		h.must(h.rep.Assign(a))
		if c.joined {
			h.must(h.rep.Output(gm.Output{Kind: gm.Joined, Baselines: []gm.Baseline{{Sender: mC}, {Sender: b2}}}))
		}
		a.View, a.Master, a.Epoch, a.LastLossEpoch = gm.View{Version: 10, Members: []gm.Member{b2}}, b2, 4, 4
		h.must(h.rep.Assign(a))
		if !c.joined {
			h.must(h.rep.Output(gm.Output{Kind: gm.Joined, Baselines: []gm.Baseline{{Sender: mC}, {Sender: b2}}}))
		}
		h.closed(mC)
		h.must(h.rep.LeaseGrantsExpired(10))
		h.role(Master)
		h.holds(name, 1, 2, 3)
		if o := h.lastOf(opNewMaster); o.seq != 4 || o.flags != flagLossy {
			t.Fatalf("%s: NewMaster %+v", name, o)
		}
	}
}
