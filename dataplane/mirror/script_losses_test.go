package mirror

import (
	"slices"
	"testing"

	"warren/dataplane/gm"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// promoteWithLoss names self the master of a queue of which it is the only member that is up.
func (g *rig) promoteWithLoss(self gm.Member) {
	g.t.Helper()
	g.must(g.rep.Assign(Assignment{
		Mirrored: true, Status: Running, View: gm.View{Version: 20, Members: []gm.Member{self}},
		Synchronised: []bool{true}, Master: self, Epoch: 2, LastLossEpoch: 2,
	}))
	g.must(g.rep.LeaseGrantsExpired(20))
	g.closed(mA)
	g.role(Master)
}

// rot has the scrubber drop a message. The copy is not told yet.
func (g *rig) rot(seq uint64) {
	g.t.Helper()
	g.sync()
	g.must(g.store.Corrupt(simQueue, seq))
	if _, _, err := g.rep.Store().Get(seq); err == nil {
		g.t.Fatalf("message %d can be read", seq)
	}
}

// The mirror returns with four messages that were all consumed, and lacks the four that the master holds.
func TestConsumedMessagesDoNotHideALoss(t *testing.T) {
	for name, compared := range map[string]bool{"before the comparison": false, "after it": true} {
		p := alone(t, 8)
		p.remove(1, 2, 3, 4)
		p.join(SyncPolicy{Batch: 2}, earlier(t, 4))
		if compared {
			p.offers()
			p.take(steps(p.a)[:1])
			p.b.holds(name, 5, 6)
		}
		p.b.promoteWithLoss(p.self)
		lost, unknown := p.b.rep.Losses()
		if want := map[bool]uint64{false: 4, true: 2}[compared]; lost != want || unknown {
			t.Errorf("%s: %d messages count as lost (unknown: %t)", name, lost, unknown)
		}
	}
}

func TestMirrorKeepsWhatTheScrubberHasJustDropped(t *testing.T) {
	for name, messages := range map[string]uint64{"one of several": 3, "the last one": 1} {
		p := newPair(t, messages, SyncPolicy{}, earlier(t, messages))
		p.offers()
		p.a.rot(1)
		p.a.flush()
		p.ring()
		p.take(steps(p.a))
		p.ring()
		if !p.a.rep.q.Has(1) || !p.b.rep.q.Has(1) {
			t.Errorf("%s: the master holds %v, and the mirror %v", name, p.a.seqs(), p.b.seqs())
		}
	}
}

// A master that cannot name its damage must not pass for one that has the whole history, also after a restart.
func TestUnsureMasterHasNoMessageDeleted(t *testing.T) {
	b2 := member3("b", 2, 9)
	for name, rejoins := range map[string]bool{"at once": false, "after it has waited for a baseline": true} {
		g := newRig(t, mB, nil)
		g.mirror(3)
		_, err := g.rep.q.Remove(second) // the disk loses the message without knowing
		g.must(err)
		g.must(g.rep.Close())
		g.open(b2, true)
		if rejoins {
			g.assign(9, 1, mA, 1, mA, b2)
			g.must(g.rep.Output(gm.Output{Kind: gm.Joined, Baselines: []gm.Baseline{{Sender: mA}, {Sender: b2}}}))
			g = g.reopen(b2)
		}
		g.promoteWithLoss(b2)
		if deleted := g.deletedByAWholeCopy(3); deleted > 0 {
			t.Errorf("%s: a whole copy deletes %d messages", name, deleted)
		}
	}
}

// deletedByAWholeCopy returns how many of its messages 1 to n a copy neither keeps nor quarantines when it joins this master.
func (g *rig) deletedByAWholeCopy(n uint64) int {
	g.t.Helper()
	whole, r := newRig(g.t, mB, nil), g.rep
	whole.mirror(n)
	whole.rep.assignment.LastLossEpoch = r.assignment.LastLossEpoch
	position := op{seq: r.next, count: r.q.Stats().Messages, held: r.allHeld(), epochs: r.meta.epochs, floor: r.meta.floor, lost: r.meta.lost}
	kept, err := whole.rep.keepSharedHistory(&position, nil)
	g.must(err)
	return int(n) - kept - whole.label.Messages
}

func TestCopyFromAForgottenEpochIsQuarantined(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(3)
	kept, err := g.rep.keepSharedHistory(&op{seq: 900, count: 2, epochs: []epochStart{{300, 700}}}, nil)
	g.must(err)
	if last := g.reports[len(g.reports)-1]; kept != 0 || last.Kind != SetAside || last.Messages != 3 {
		t.Errorf("it keeps %d messages, and reports %+v", kept, last)
	}
}

// crashes calls check with the copy as it is opened after a power failure at each change of its store since the last sync.
func (g *rig) crashes(self gm.Member, check func(*rig)) {
	g.t.Helper()
	for lsn := g.rep.q.Durable(); lsn <= g.rep.q.Last(); lsn++ {
		check(newRig(g.t, self, g.store.CrashedAt(simQueue, lsn)))
	}
}

func TestCrashAtABaselineLeavesNoHoleInAWholeHistory(t *testing.T) {
	b2 := member3("b", 2, 9)
	g := newRig(t, b2, earlier(t, 3))
	g.assign(9, 1, mA, 1, mA, b2)
	g.must(g.rep.Output(gm.Output{Kind: gm.Joined, Baselines: []gm.Baseline{{Sender: mA}, {Sender: b2}}}))
	g.sync()
	g.hear(mA, encodeOrigins(true, nil))
	g.hear(mA, encodePosition(&op{epoch: 1, seq: 7, count: 6, members: []gm.Member{b2}, epochs: []epochStart{{1, 1}}}))
	g.crashes(b2, func(h *rig) {
		h.promoteWithLoss(b2)
		if deleted := h.deletedByAWholeCopy(6); deleted > 0 {
			t.Errorf("a whole copy deletes %d messages", deleted)
		}
	})
}

// Every other message is damaged, and the meta has room for two runs.
func TestLostPositionsOutliveARestart(t *testing.T) {
	const messages = 4 * runsPerChunk
	g := newRig(t, mA, nil)
	limits := Limits{WantedRanges: 2}.WithDefaults()
	g.rep.limits = &limits
	g.assign(1, 1, mA, 1, mA)
	g.attach(1)
	var damaged []backingqueue.Range
	for seq := uint64(1); seq <= messages; seq++ {
		g.publish(seq, queue.PublishStored)
		if seq%2 == 0 {
			damaged = extend(damaged, seq)
			g.must(g.rep.DiskDamaged())
			g.rot(seq)
		}
	}
	g.sync()
	g.must(g.rep.DiskDamaged())
	g.crashes(mA, func(h *rig) {
		h.must(h.rep.AcceptDamage())
		lost, unknown := h.rep.Losses()
		if forgotten := subtract(damaged, h.rep.meta.lost.wanted.ranges()); lost < messages/2 && !unknown || len(forgotten) > 0 {
			t.Errorf("after a crash, %d messages count as lost, and %v are not wanted", lost, forgotten)
		}
	})
	h := g.reopen(mA)
	lost, unknown := h.rep.Losses()
	if exact := slices.Equal(h.rep.meta.lost.wanted.ranges(), damaged); lost != messages/2 || !exact || unknown {
		t.Errorf("%d messages count as lost (unknown: %t), at %s", lost, unknown, h.rep.LostPositions())
	}
}

// The master has found a message that this synchronised mirror lacks, and fails before the record says so.
func TestSynchronisedMirrorRemembersWhatItIsOwed(t *testing.T) {
	g := lackingSecond(t)
	g.proposed = nil
	g.hearPosition(0, secondBack)
	if len(g.proposed) != 1 || !unsynchronised(g.proposed[0], mB) {
		t.Errorf("it proposes %+v", g.proposed)
	}
	g.sync()
	g.crashes(mB, func(h *rig) {
		if !h.rep.MayRecoverRange(2, 3) {
			t.Error("after a restart it does not want the message")
		}
	})
	g.assign(9, 2, mB, 2, mB, mC)
	g.closed(mA)
	g.progress(g.number, g.number)
	if lost, _ := g.rep.Losses(); lost != 1 || len(g.synced) != 1 || g.synced[0].to != mC {
		t.Errorf("as master it counts %d messages as lost, and has asked %v", lost, g.synced)
	}
}

// What a mirror skips must not be confirmed while its disk still says that it is whole.
func TestSkippedOperationsWaitForTheNote(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(3)
	g.sync()
	g.must(g.rep.Output(gm.Output{Kind: gm.BaselineRaised, Sender: mA}))
	g.hear(mA, pubOp(5, 5, "m5"))
	g.flush()
	if g.persisted[mA] == g.from[mA] {
		t.Error("the publish counts as persisted before the note is")
	}
}

func TestSetsOfPositions(t *testing.T) {
	const width = 6
	ranges := func(bits int) (rs []backingqueue.Range) {
		for seq := range uint64(width) {
			if bits>>seq&1 == 1 {
				rs = extend(rs, seq)
			}
		}
		return rs
	}
	for a := range 1 << width {
		for b := range 1 << width {
			if both, rest := intersect(ranges(a), ranges(b)), subtract(ranges(a), ranges(b)); !slices.Equal(both, ranges(a&b)) || !slices.Equal(rest, ranges(a&^b)) {
				t.Fatalf("%v and %v have %v in common, and leave %v", ranges(a), ranges(b), both, rest)
			}
		}
	}
}

// The queue is no longer mirrored when a copy with holes is promoted. Another master may have gone on without that copy.
func TestAbsentCopyOfAnUnmirroredQueueCannotCountItsLoss(t *testing.T) {
	b2 := member3("b", 2, 9)
	g := newRig(t, mB, nil)
	g.mirror(3)
	g.rot(2)
	g = g.reopen(b2)
	g.must(g.rep.Assign(Assignment{
		Status: Running, View: gm.View{Version: 9, Members: []gm.Member{b2}}, Synchronised: []bool{true}, Master: b2,
		Epoch: 2, LastLossEpoch: 2, MissedPreviousEpoch: true,
	}))
	g.role(Master)
	if lost, unknown := g.rep.Losses(); lost != 1 || !unknown {
		t.Errorf("%d messages count as lost (unknown: %t)", lost, unknown)
	}
}

// The scrubber drops two of eight messages just before a mirror joins. The mirror is promoted before it is sent any.
func TestDamageJustBeforeAPositionIsCounted(t *testing.T) {
	p := alone(t, 8)
	p.a.rot(2)
	p.a.rot(3)
	p.join(SyncPolicy{}, nil)
	p.a.must(p.a.rep.DiskDamaged())
	p.a.flush()
	p.ring()
	p.b.promoteWithLoss(p.self)
	if lost, unknown := p.b.rep.Losses(); lost != 8 || unknown {
		t.Errorf("%d messages count as lost (unknown: %t)", lost, unknown)
	}
}
