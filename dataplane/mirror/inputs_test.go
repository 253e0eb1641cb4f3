package mirror

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/gm"
	"warren/dataplane/mirror/internal/standing"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/memstore"
	"warren/metadata/state"
)

func TestUndecodableRingMessageStopsTheMirror(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(1)
	err := g.rep.Output(gm.Output{Kind: gm.Deliver, Sender: mA, Number: 9, Payload: pubOp(2, 2, "m2")[:4]})
	if !errors.Is(err, ErrDefect) || !strings.Contains(err.Error(), "apply message 9 of a") {
		t.Errorf("the error is %v, want a defect that names the message", err)
	}
	g.role(Expelled)
	if again := g.rep.Flush(); again != err || g.ring {
		t.Errorf("Flush returns %v, want the same error; the copy is in the ring: %v", again, g.ring)
	}
}

// Only a mirror that has to wait for a Position notes that its content is not up to date.
func TestWhoAwaitsABaselineOnJoiningTheRing(t *testing.T) {
	for _, c := range []struct {
		name   string
		assign func(g *rig)
		awaits bool
	}{
		{"a new mirror", func(g *rig) { g.assign(2, 1, mA, 1, mA, mB) }, true},
		{"a first mirror of a new queue", func(g *rig) { g.assign(2, 1, mA, 2, mA, mB) }, false},
		{"a copy that is being promoted", func(g *rig) { g.assign(2, 2, mB, 0, mA, mB) }, false},
		{"the oldest member of the view", func(g *rig) { g.assign(2, 1, mC, 0, mB, mC) }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := newRig(t, mB, nil)
			c.assign(g)
			g.must(g.rep.joined(nil))
			if waits := g.rep.copyState.Link() == standing.Waiting; waits != c.awaits || g.rep.meta.unreconciled != c.awaits {
				t.Errorf("the copy waits: %v, and is unreconciled: %v; want %v", waits, g.rep.meta.unreconciled, c.awaits)
			}
		})
	}
}

// Only a publish that was stored after a failover can be at another position than the one at which it was delivered.
func TestFindSearchesOnlyPositionsAfterAFailover(t *testing.T) {
	unknown := backingqueue.OriginID{Node: "y", Incarnation: 1}
	find := func(g *rig, id backingqueue.OriginID, number, want uint64) {
		t.Helper()
		if seq, ok := g.rep.Backing().Find(id, number); seq != want || ok != (want != 0) {
			t.Errorf("publish %d of %s is found at %d, %v; want %d", number, id.Node, seq, ok, want)
		}
	}
	g := newRig(t, mB, nil)
	g.mirror(1)
	find(g, chX, 1, 0)
	g.assign(3, 2, mB, 1, mB)
	g.closed(mA)
	g.attach(1)
	seq := g.publish(2, queue.PublishStored)
	find(g, chX, 1, 0)
	find(g, chX, 2, seq)
	find(g, chX, 3, 0)
	find(g, unknown, 2, 0)
}

func TestOperationThatBreaksTheProtocolIsADefect(t *testing.T) {
	ofUnknownOrigin := encodePublish(&backingqueue.Entry{Seq: 2, Ref: 7, Number: 1})
	for name, hear := range map[string]func(*rig){
		"a publish by a mirror":            func(g *rig) { g.hear(mC, pubOp(2, 2, "m")) },
		"a publish after the master's end": func(g *rig) { g.rep.stream.ended = true; g.hear(mA, pubOp(2, 2, "m")) },
		"a publish at another position":    func(g *rig) { g.hear(mA, pubOp(3, 2, "m")) },
		"a publish of an unknown origin":   func(g *rig) { g.hear(mA, ofUnknownOrigin) },
		"a refusal of another number":      func(g *rig) { g.hear(mA, encodeRefused(1, 3)) },
		"a backfill of the next position":  func(g *rig) { g.must(g.rep.applyBackfill(&op{seq: 2})) },
	} {
		g := newRig(t, mB, nil)
		g.mirror(1)
		hear(g)
		if g.timesReported(Defect) != 1 || g.rep.Synchronised() {
			t.Errorf("%s: %d defects are reported, and synchronised is %v", name, g.timesReported(Defect), g.rep.Synchronised())
		}
	}
}

func TestMirrorWaitsForItsDiskOnlyAfterTheRemovalOfAPersistentMessage(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(2)
	g.hear(mA, encodePublish(&backingqueue.Entry{Seq: 3, Ref: 1, Number: 3}))
	for _, c := range []struct {
		seq   uint64
		waits bool
	}{{3, false}, {1, true}} {
		g.sync()
		g.hear(mA, encodeRemove(span(c.seq, c.seq+1), uint8(queue.ReasonAcked), 1))
		g.flush()
		if waits := g.persisted[mA] < g.from[mA]; waits != c.waits {
			t.Errorf("the removal of %d waits for the disk: %v", c.seq, waits)
		}
	}
}

func TestOnlyALossyPromotionMakesAMirrorDoubtEarlierPublishes(t *testing.T) {
	for flags, want := range map[uint64]uint64{0: 0, flagLossy: 2} {
		g := newRig(t, mB, nil)
		g.mirror(2)
		g.hear(mC, encodeNewMaster(2, 3, flags, lostMessages{}))
		wantEqual(t, "the number up to which publishes may be lost", g.rep.meta.losses[1], want)
	}
}

func TestMirrorNotesWhichOtherMembersJoin(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(2)
	g.assign(3, 1, mA, 2, mA, mB, mC)
	lost := lostMessages{shortfall: shortfall{messages: 5}}
	g.hear(mA, encodePosition(&op{epoch: 1, seq: 3, members: []gm.Member{mC, member3("gone", 1, 4)}, lost: lost}))
	wantEqual(t, "joiners", g.rep.joiners, map[gm.Member]joiner{mC: {baseline: 3}})
	wantEqual(t, "losses taken from a Position for others", g.rep.meta.lost.messages, 0)
}

func TestMirrorAnswersOnlyTheWantOfItsMaster(t *testing.T) {
	for _, c := range []struct {
		name    string
		from    gm.Member
		epoch   uint64
		wanted  []backingqueue.Range
		answers int
	}{
		{"its master", mA, 1, span(1, 2), 1},
		{"another node", mC, 1, span(1, 2), 0},
		{"another incarnation", member3("a", 2, 1), 1, span(1, 2), 0},
		{"another epoch", mA, 2, span(1, 2), 0},
		{"no position", mA, 1, nil, 0},
	} {
		g := newRig(t, mB, nil)
		g.mirror(1)
		g.rep.answerWant(c.from.Node, c.from.Incarnation, &syncMessage{epoch: c.epoch, gone: c.wanted})
		wantEqual(t, "answers to "+c.name, len(g.synced), c.answers)
	}
}

func TestFoundEndsBeforeTheFirstMessageThatDoesNotFit(t *testing.T) {
	one := len(appendEntry(nil, &backingqueue.Entry{Seq: 1, Ref: 1, Number: 1, Message: msgOf("m1")}))
	for limit, want := range map[int]uint64{1: 1, 2 * one: 2, 2*one + 1: 3, 4 * one: 9} {
		g := newRig(t, mB, nil, limitedTo(Limits{BatchBytes: limit}))
		g.mirror(4)
		g.rep.answerWant(mA.Node, mA.Incarnation, &syncMessage{epoch: 1, gone: span(1, 10)})
		g.must(decodeSync(g.synced[0].payload, func(m *syncMessage) (bool, error) {
			wantEqual(t, "the last position that is answered", m.to, want)
			return false, nil
		}, nil))
	}
}

func TestLinkFailurePausesOnlyTheRetrievalFromItsMirror(t *testing.T) {
	g := askingMaster(t, 1)
	g.must(g.rep.pauseRetrievals(mB.Node, mB.Incarnation+1))
	g.must(g.rep.pauseRetrievals(mC.Node, mB.Incarnation))
	wantEqual(t, "paused", g.rep.retrievals[mB].paused, false)
	g.must(g.rep.pauseRetrievals(mB.Node, mB.Incarnation))
	wantEqual(t, "paused", g.rep.retrievals[mB].paused, true)
}

func TestOnlyWantedMessagesOfAFoundAreStored(t *testing.T) {
	g := askingForSecond(t)
	v := g.rep.retrievals[mC]
	_, _, err := g.rep.drop(span(1, 2))
	g.must(err)
	for seq := uint64(1); seq <= 2; seq++ {
		e := backingqueue.Entry{Seq: seq, Message: msgOf("body")}
		e.Message.Properties = []byte{0, 0}
		g.must(g.rep.storeFound(v, &e))
	}
	g.holds("after the Found", 2, 3)
	wantEqual(t, "positions that have come back", v.batch, span(2, 3))
}

func TestDeletedCopyResignsOnceAndGivesItsStoreUp(t *testing.T) {
	for name, remove := range map[string]func(*Replica) error{
		"by its owner":  (*Replica).Delete,
		"by the record": func(r *Replica) error { return r.Assign(Assignment{Status: Deleted}) },
	} {
		g := alone(t, 1).a
		_, _, _, inRing := g.rep.Progress()
		wantEqual(t, "in the ring", inRing, true)
		g.must(remove(g.rep))
		g.role(Expelled)
		if !slices.Equal(g.resigned, []Resignation{Stopped}) || g.ring {
			t.Errorf("deleted %s: it has resigned as %v, and is in the ring: %v", name, g.resigned, g.ring)
		}
		wantEqual(t, "messages", newRig(t, mA, g.store).rep.q.Stats().Messages, 0)
	}
}

func TestClosedMasterResignsAlsoDuringAMove(t *testing.T) {
	g := newRig(t, mA, nil)
	g.assign(2, 1, mA, 2, mA, mB)
	g.must(g.rep.HandOver(mB))
	g.must(g.rep.ProposalFailed(transferMaster(7, mB)))
	if slices.ContainsFunc(g.proposed, func(c state.Command) bool { _, keeps := c.(*state.KeepMaster); return keeps }) {
		t.Error("the failed move of another epoch has ended this one")
	}
	g.resigned = nil
	g.must(g.rep.Close())
	g.role(Expelled)
	wantEqual(t, "resignations", g.resigned, []Resignation{Stopped})
}

func TestCopyIsExpelledOnlyOnceItHasBeenInAView(t *testing.T) {
	g := newRig(t, mB, nil)
	g.assign(1, 1, mA, 1, mA)
	g.must(g.rep.Output(gm.Output{Kind: gm.Expelled}))
	g.role(Idle)
	g.assign(2, 1, mA, 1, mA, mB)
	g.assign(3, 1, mA, 1, mA, member3("b", 1, 7))
	g.role(Expelled)
}

func TestTransientCopyBecomesDurableOnlyWithItsQueue(t *testing.T) {
	g := newRig(t, mB, nil, func(c *Config) {
		q, _, err := memstore.New().Open(simQueue, backingqueue.Options{})
		if err != nil {
			t.Fatal(err)
		}
		c.Durable, c.Store = false, q
	})
	a := g.assign(2, 1, mA, 2, mA, mB)
	wantEqual(t, "durable", g.rep.cfg.Durable, false)
	a.Durable = true
	g.must(g.rep.Assign(a))
	g.must(g.rep.Assign(a))
	wantEqual(t, "durable", g.rep.cfg.Durable, true)
}

// The record alone makes a copy follow only if the queue is new, and so empty on every member.
func TestWhichSynchronisedCopyFollowsWithoutAPosition(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Replica)
		want   bool
	}{
		{"a blank one", func(*Replica) {}, true},
		{"one that knows an epoch", func(r *Replica) { r.meta.epochs = []epochStart{{1, 1}} }, false},
		{"one that has had a message", func(r *Replica) { r.next = 2 }, false},
		{"a damaged one", func(r *Replica) { r.copyState.MarkDamaged() }, false},
		{"one that has missed a loss", func(r *Replica) { r.lastLoss = 1 }, false},
		{"one that is a mirror already", func(r *Replica) { r.role, r.self = Mirror, mB }, false},
	} {
		g := newRig(t, mB, nil)
		c.change(g.rep)
		g.assign(2, 1, mA, 2, mA, mB)
		wantEqual(t, c.name+" follows", g.rep.copyState.IsFollowing(), c.want)
	}
}

func TestNewMasterAwaitsTheEndOfAPredecessorThatLives(t *testing.T) {
	earlier, ofA := stream{1, mC, true}, stream{2, mA, true}
	for _, c := range []struct {
		name   string
		role   Role
		master gm.Member
		status Status
		want   stream
	}{
		{"a planned move", Mirror, mA, Running, ofA},
		{"a planned move during an older promotion", Promoting, mA, Running, ofA},
		{"a failover", Mirror, mC, Running, stream{}},
		{"the end of an outage", Mirror, mA, Down, stream{}},
		{"a second naming before it has acted", Promoting, mB, Running, earlier},
		{"a move that was taken back", Ending, mB, Running, stream{}},
	} {
		g := newRig(t, mB, nil)
		g.assign(2, 3, mB, 2, mA, mB)
		g.rep.role, g.rep.awaitedMasterEnd = c.role, earlier
		g.rep.updateRole(Assignment{Epoch: 2, Master: c.master, Status: c.status})
		wantEqual(t, "the end that is awaited after "+c.name, g.rep.awaitedMasterEnd, c.want)
	}
}

func TestOnlyTheFirstTermOfAQueueIsNew(t *testing.T) {
	g := alone(t, 1).a
	wantEqual(t, "the first term is new", g.terms[0].New, true)
	g = g.reopen(mA)
	g.assign(1, 1, mA, 1, mA)
	wantEqual(t, "the same epoch after a restart is new", g.terms[0].New, false)
}
