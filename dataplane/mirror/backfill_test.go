package mirror

import (
	"testing"

	"warren/dataplane/gm"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// twoDisks gives the master mA a record in which a confirm needs a second copy. The first synced members are synchronised.
func (g *rig) twoDisks(version uint64, synced int, ms ...gm.Member) {
	g.t.Helper()
	a := Assignment{Mirrored: true, Status: Running, View: gm.View{Version: version, Members: ms}, Master: mA, Epoch: 1, TwoDisks: true}
	a.Sync.Automatic, a.Temporary = true, []string{mC.Node}
	for i := range ms {
		a.Synchronised = append(a.Synchronised, i < synced)
	}
	g.must(g.rep.Assign(a))
	g.must(g.rep.LeaseGrantsExpired(version))
}

// settled lets the ring and the disk complete all that was broadcast.
func (g *rig) settled() {
	g.t.Helper()
	g.sync()
	g.progress(g.number, g.number)
}

// bereft is a master that has confirmed one message with its mirror, and has lost the mirror while the second was under way.
func bereft(t *testing.T) *rig {
	g := newRig(t, mA, nil)
	g.twoDisks(2, 2, mA, mB)
	g.attach(1)
	g.publish(1, queue.PublishStored)
	g.settled()
	g.wants("with the mirror", "confirm 1")
	g.publish(2, queue.PublishStored)
	g.twoDisks(3, 1, mA)
	g.closed(mB)
	g.publish(3, queue.PublishStored)
	g.settled()
	g.wants("alone")
	if !g.rep.AwaitsMirror() {
		t.Fatal("the master waits for no mirror")
	}
	return g
}

func TestConfirmWaitsUntilAStandInHasTheMessage(t *testing.T) {
	g := bereft(t)
	before := len(g.sent)
	g.twoDisks(4, 1, mA, mC)
	g.sync()
	g.progress(g.number, g.number-3)
	g.wants("before the stand-in has the messages on its disk")
	g.settled()
	g.wants("afterwards", "confirm 3")

	standIn := newRig(t, mC, nil)
	standIn.twoDisks(4, 1, mA, mC)
	standIn.must(standIn.rep.Output(gm.Output{Kind: gm.Joined, Baselines: []gm.Baseline{{Sender: mA}, {Sender: mC}}}))
	for _, m := range g.sent[before:] {
		standIn.hear(mA, m.payload)
	}
	standIn.holds("the stand-in", 2, 3)
	if lacks, more := standIn.rep.MissingCount(); lacks != 1 || more {
		t.Errorf("the stand-in lacks %d messages (perhaps more: %t)", lacks, more)
	}
	_, err := standIn.rep.SyncStep()
	standIn.must(err)
	g.must(g.rep.SyncMessage(mC.Node, mC.Incarnation, standIn.synced[0].payload))
	if _, copying := g.rep.Syncing(); copying {
		t.Error("the backlog is copied to a temporary stand-in")
	}
}

func TestMasterConfirmsAloneWhenNoMirrorIsToBeHad(t *testing.T) {
	g := bereft(t)
	g.rep.ConfirmAlone(true)
	g.flush()
	g.wants("alone", "confirm 3")
	g.rep.ConfirmAlone(false)
	if g.rep.AwaitsMirror() {
		t.Error("an idle master waits for a mirror")
	}
}

func TestBackfillWaitsForRoomInTheRing(t *testing.T) {
	g := bereft(t)
	g.full = true
	g.twoDisks(4, 1, mA, mC)
	g.settled()
	g.wants("while the ring is full")
	g.full = false
	g.must(g.rep.Output(gm.Output{Kind: gm.WindowOpen}))
	g.settled()
	g.wants("afterwards", "open", "confirm 3")
	if seq := g.lastOf(opBackfill).seq; seq != 3 {
		t.Errorf("the last backfill has position %d", seq)
	}
}

// The promoted mirror has the message of a repeat, and cannot know that the dead master had it on its disk.
func TestRepeatAfterAFailoverIsBackfilled(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(2)
	a := Assignment{
		Mirrored: true, Status: Running, View: gm.View{Version: 5, Members: []gm.Member{mB}}, Synchronised: []bool{true},
		Master: mB, Epoch: 2, TwoDisks: true,
	}
	g.must(g.rep.Assign(a))
	g.must(g.rep.LeaseGrantsExpired(5))
	g.closed(mA)
	g.attach(2)
	g.publish(2, queue.PublishDuplicate)
	g.settled()
	g.wants("alone")
	a.View, a.Synchronised = gm.View{Version: 6, Members: []gm.Member{mB, mC}}, []bool{true, false}
	g.must(g.rep.Assign(a))
	g.settled()
	g.wants("with a stand-in", "confirm 2")
	if seq := g.lastOf(opBackfill).seq; seq != 2 {
		t.Errorf("the backfill has position %d", seq)
	}
}

func TestTransientMessageNeedsNoSecondCopy(t *testing.T) {
	g := newRig(t, mA, nil)
	g.twoDisks(2, 1, mA)
	g.attach(1)
	_, _, err := g.rep.Backing().Publish(chX, backingqueue.Entry{Number: 1})
	g.must(err)
	g.settled()
	g.wants("alone", "confirm 1")
}

// searchCounter is a store that notes where each search for a publish begins.
type searchCounter struct {
	backingqueue.Queue
	from []uint64
}

func (s *searchCounter) Find(from, ref, number uint64) (uint64, bool) {
	s.from = append(s.from, from)
	return s.Queue.Find(from, ref, number)
}

func TestRepeatIsSearchedFromTheTail(t *testing.T) {
	const n = 2 * recentPositions
	g := alone(t, n).a
	searches := &searchCounter{Queue: g.rep.q}
	g.rep.q = searches
	ref := g.rep.origin.find(chX).Ref
	if seq, held := g.rep.findRecent(ref, n); !held || seq != n || len(searches.from) != 1 || searches.from[0] < recentPositions {
		t.Errorf("the newest message is at %d (held: %t), after searches from %v", seq, held, searches.from)
	}
	if seq, held := g.rep.findRecent(ref, 1); !held || seq != 1 {
		t.Errorf("the oldest message is at %d (held: %t)", seq, held)
	}
}
