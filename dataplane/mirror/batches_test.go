package mirror

import (
	"errors"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"warren/dataplane/gm"
	"warren/dataplane/mirror/internal/standing"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// This file tests single rules of the two ends of a synchronisation, and of the other ways in which old messages reach a copy.

func TestRunIsFullAtEachOfItsLimits(t *testing.T) {
	limits := &Limits{AheadBatches: 2, AheadBytes: 100, UnstoredBytes: 500}
	for _, c := range []struct {
		run  syncRun
		want bool
	}{
		{syncRun{unanswered: make([]batch, 1), ahead: 99, unstored: 499}, false},
		{syncRun{unanswered: make([]batch, 2)}, true},
		{syncRun{ahead: 100}, true},
		{syncRun{unstored: 500}, true},
	} {
		wantEqual(t, "full", c.run.full(limits), c.want)
	}
	for cursor, want := range map[uint64]bool{4: true, 5: false} {
		wantEqual(t, "an offer is due", (&syncRun{copying: true, cursor: cursor, baseline: 5}).waits(), want)
	}
}

// withRun returns a master of nine messages that fills the mirror b up to position 7.
func withRun(t *testing.T) (*Replica, *syncRun) {
	g := alone(t, 9).a
	r, run := g.rep, &syncRun{mirror: mB, id: 3, baseline: 7, copying: true, sent: 2, acked: 1, stored: 1}
	run.reader = r.q.Cursor()
	r.assignment.View.Members = []gm.Member{mA, mB, mC}
	r.runs, r.joiners = map[gm.Member]*syncRun{mB: run}, map[gm.Member]joiner{mB: {baseline: 7}}
	return r, run
}

func TestOnlyMessagesOfItsMirrorBelongToARun(t *testing.T) {
	r, run := withRun(t)
	wantEqual(t, "its own", r.runOf("b", 1, &syncMessage{epoch: 1, id: 3}) == run, true)
	wantEqual(t, "of another node", r.runOf("c", 1, &syncMessage{epoch: 1, id: 3}), nil)
	wantEqual(t, "of another incarnation", r.runOf("b", 2, &syncMessage{epoch: 1, id: 3}), nil)
	wantEqual(t, "of another run", r.runOf("b", 1, &syncMessage{epoch: 1, id: 2}), nil)
	steps := r.term.syncSteps
	r.handleBatchAck(run, &syncMessage{number: 1, stored: 1})
	wantEqual(t, "steps after an answer without news", r.term.syncSteps, steps)
}

func TestRunEndsWhenItsMirrorNeedsItNoMore(t *testing.T) {
	for name, change := range map[string]func(*Replica){
		"is no joiner":      func(r *Replica) { r.runs[mB].baseline = 0; clear(r.joiners) },
		"is complete":       func(r *Replica) { r.joiners[mB] = joiner{baseline: 7, whole: true} },
		"has joined anew":   func(r *Replica) { r.joiners[mB] = joiner{baseline: 8} },
		"has left the view": func(r *Replica) { r.assignment.View.Members = []gm.Member{mA} },
	} {
		r, _ := withRun(t)
		change(r)
		wantEqual(t, "error", r.endFinishedRuns(), nil)
		wantEqual(t, "runs after the mirror "+name, len(r.runs), 0)
	}
}

func TestProgressIsThatOfTheFirstMirrorWithMostToGo(t *testing.T) {
	r, run := withRun(t)
	run.progress.Done = 2
	r.runs[mC] = &syncRun{mirror: mC, baseline: 5, copying: true, reader: r.q.Cursor()}
	p, _ := r.Syncing()
	wantEqual(t, "done and to go", [2]uint64{p.Done, p.ToGo}, [2]uint64{2, 4})
	_, _, err := r.drop(runsOf(1, 9))
	wantEqual(t, "error", err, nil)
	p, _ = r.Syncing()
	wantEqual(t, "bytes to go in an empty queue", p.BytesAhead, 0)
	wantEqual(t, "blocked without the policy", r.Blocked(), false)
}

func TestCancellationConcernsOnlyMirrorsThatAreBeingFilled(t *testing.T) {
	r, _ := withRun(t)
	r.joiners[mC] = joiner{baseline: 7}
	_, err := r.CancelSync()
	wantEqual(t, "error", err, nil)
	wantEqual(t, "cancelled", [2]bool{r.joiners[mB].cancelled, r.joiners[mC].cancelled}, [2]bool{true, false})
}

// receiving returns a mirror with the baseline 4 that holds the positions 1 to 4, and is being synchronised.
func receiving(t *testing.T, limits Limits) *rig {
	g := newRig(t, mB, nil, limitedTo(limits))
	g.mirror(4)
	g.sync()
	g.rep.meta.baseline = 4
	g.rep.applySyncStart(mA, &op{number: 1, members: []gm.Member{mB}})
	return g
}

func TestOfferEndsAtItsLimitOrAtTheBaseline(t *testing.T) {
	for limit, want := range map[int][2]uint64{2: {3, 2}, 3: {4, 3}, 9: {4, 3}} {
		g := receiving(t, Limits{OfferMessages: limit})
		g.rep.offerStep()
		g.must(decodeSync(g.synced[0].payload, func(m *syncMessage) (bool, error) {
			wantEqual(t, "end and number of positions", [2]uint64{m.to, m.held.GetCardinality()}, want)
			return false, nil
		}, nil))
	}
}

func TestBatchMustStayBelowTheBaseline(t *testing.T) {
	g := receiving(t, Limits{})
	in := g.rep.incoming
	_, dropErr := g.rep.beginBatch("a", 1, &syncMessage{epoch: in.epoch, id: in.id, number: 1, gone: runsOf(4, 4)}, 0)
	storeErr := g.rep.storeBatchEntry(&backingqueue.Entry{Seq: 4})
	if !errors.Is(dropErr, ErrDefect) || !errors.Is(storeErr, ErrDefect) {
		t.Errorf("dropping and storing the baseline give %v and %v", dropErr, storeErr)
	}
}

func TestMessageThatWasDeliveredMeanwhileIsStoredWithItsMark(t *testing.T) {
	g := receiving(t, Limits{})
	_, _, err := g.rep.drop(runsOf(1, 3))
	g.must(err)
	g.hear(mA, encodeDelivered(runsOf(2, 2)))
	for seq, want := range map[uint64]bool{1: false, 2: true, 3: true} {
		g.must(g.rep.storeBatchEntry(&backingqueue.Entry{Seq: seq, Delivered: seq == 3}))
		wantEqual(t, "mark", g.rep.q.Delivered(seq), want)
	}
}

func TestBatchMarksAMessageThatABackfillHasBroughtMeanwhile(t *testing.T) {
	g := receiving(t, Limits{})
	_, _, err := g.rep.drop(runsOf(1, 2))
	g.must(err)
	for seq, delivered := range map[uint64]bool{1: false, 2: true} {
		g.must(g.rep.applyBackfill(&op{seq: seq}))
		g.must(g.rep.storeBatchEntry(&backingqueue.Entry{Seq: seq, Delivered: delivered}))
		wantEqual(t, "mark", g.rep.q.Delivered(seq), delivered)
	}
}

func TestFullMirrorStillTakesABatchThatOnlyDrops(t *testing.T) {
	g := receiving(t, Limits{})
	g.rep.cfg.MayFill = func(int) bool { return false }
	in := g.rep.incoming
	_, err := g.rep.beginBatch("a", 1, &syncMessage{epoch: in.epoch, id: in.id, number: 1, gone: runsOf(1, 1)}, 10)
	g.must(err)
	g.holds("after the batch", 2, 3, 4)
}

func TestOfferOfOnlyBackfilledMessagesIsRecognised(t *testing.T) {
	for lowest, want := range map[uint64]bool{0: false, 5: true, 6: false} {
		r := &Replica{term: term{second: secondCopies{lowest: lowest}}}
		wantEqual(t, "only backfilled", r.onlyBackfilled(roaring64.BitmapOf(5, 6)), want)
	}
}

func TestOnlyAMessageThatIsHeldAndThatNoMirrorHasIsBackfilled(t *testing.T) {
	g := alone(t, 3).a
	_, _, err := g.rep.drop(runsOf(1, 1))
	g.must(err)
	g.rep.term.second.from, g.sent = 3, nil
	for seq, want := range []int{0, 1, 1} {
		g.must(g.rep.sendBackfill(&waiting{end: uint64(seq) + 2}))
		wantEqual(t, "broadcasts", len(g.sent), want)
	}
}

func TestOnlyAnAcknowledgementOrAPurgeGivesUpAMissingPosition(t *testing.T) {
	for reason, found := range map[queue.Reason]uint64{queue.ReasonAcked: 1, queue.ReasonPurged: 1, queue.ReasonDropped: 0, queue.ReasonExpired: 0} {
		g := alone(t, 3).a
		g.meetDamage(2)
		_, err := g.rep.Backing().Remove(runsOf(2, 2), reason, 0)
		g.must(err)
		wantEqual(t, "found", g.rep.meta.lost.found, found)
		wantEqual(t, "missing", g.rep.Backing().MissingCount(), 1-int(found))
		if found > 0 {
			wantEqual(t, "removal for the mirrors", g.lastOf(opRemove).ranges, runsOf(2, 2))
		}
	}
}

func TestReadErrorOtherThanDamageStopsTheMaster(t *testing.T) {
	g := alone(t, 1).a
	if err := g.rep.handleReadError(backingqueue.ErrFatal); !errors.Is(err, backingqueue.ErrFatal) {
		t.Errorf("the error is %v", err)
	}
	g.role(Expelled)
}

func TestMirrorThatMissesTheStreamGivesNoLostMessage(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(1)
	g.rep.copyState.AwaitBaseline()
	g.rep.answerWant(mA.Node, mA.Incarnation, &syncMessage{epoch: 1, gone: runsOf(1, 1)})
	g.must(decodeSync(g.synced[0].payload, func(m *syncMessage) (bool, error) {
		wantEqual(t, "messages", m.count, 0)
		wantEqual(t, "position up to which it has answered", m.to, 0)
		return false, nil
	}, nil))
}

func TestSynchronisedMirrorIsAskedOnlyAfterItHasAllBroadcasts(t *testing.T) {
	g := askingForSecond(t)
	g.full = true
	g.must(g.rep.broadcastControl(encodeNeedPosition()))
	g.rep.retrieve(mB, 2)
	wantEqual(t, "broadcast that it must have", g.rep.retrievals[mB].after, g.rep.term.last+1)
	wantEqual(t, "something is unannounced", g.rep.hasUnannouncedRecoveries(), false)
	sent := len(g.reports)
	g.must(g.rep.pauseRetrievals(mB.Node, mB.Incarnation))
	wantEqual(t, "reports after a retrieval that has brought nothing", len(g.reports), sent)
}

func TestRetrievalGoesOnWhilePositionsAreLeft(t *testing.T) {
	g := askingMaster(t, 1, 3)
	v := g.rep.retrievals[mB]
	for _, step := range []struct {
		answeredTo, from uint64
		paused           bool
	}{{0, 1, true}, {1, 2, false}} {
		v.paused = false
		g.must(g.rep.endFound(v, step.answeredTo, 0))
		g.must(g.rep.endRetrievals())
		wantEqual(t, "next position", v.from, step.from)
		wantEqual(t, "paused", v.paused, step.paused)
		wantEqual(t, "retrievals", len(g.rep.retrievals), 1)
	}
}

func TestLossBehindARetrievalIsAskedForToo(t *testing.T) {
	g := askingMaster(t, 5, 9)
	v := g.rep.retrievals[mB]
	g.rep.meta.lost.add(shortfall{messages: 1}, runsOf(2, 2))
	g.rep.retrieve(mB, 2)
	g.must(g.rep.endFound(v, 9, 0))
	wantEqual(t, "next position", v.from, 2)
}

func TestCopyIsDrainedOnceItsFirstMessageIsAtTheEnd(t *testing.T) {
	g := alone(t, 3).a
	g.meetDamage(3)
	_, _, err := g.rep.drop(runsOf(1, 1))
	g.must(err)
	for end, want := range map[uint64]bool{2: true, 3: false} {
		removed, err := g.rep.removedAllBelow(end)
		g.must(err)
		wantEqual(t, "all is removed", removed, want)
	}
}

func TestCopyWithUnknownGapsNotesThemEachTimeItJoins(t *testing.T) {
	for _, unknownGaps := range []bool{false, true} {
		g := returning(t)
		g.rep.meta.unreconciled, g.rep.meta.baselineKnown = true, false
		g.rep.copyState = standing.Open(standing.Disk{UnknownPositions: unknownGaps})
		g.rep.self, g.rep.view = mB, gm.View{Members: []gm.Member{mA, mB}}
		before := g.rep.q.Last()
		g.must(g.rep.joined(nil))
		wantEqual(t, "the meta is written", g.rep.q.Last() > before, unknownGaps)
	}
}

func TestOnlyAMirrorThatIsBeingFilledWritesItsMetaAtItsEnd(t *testing.T) {
	for _, c := range []struct {
		role                            Role
		following, unreconciled, writes bool
	}{{Mirror, true, true, true}, {Mirror, true, false, false}, {Mirror, false, true, false}, {Promoting, true, true, false}} {
		g := newRig(t, mB, nil)
		g.mirror(1)
		g.rep.role, g.rep.meta.unreconciled = c.role, c.unreconciled
		if !c.following {
			g.rep.copyState.AwaitBaseline()
		}
		before := g.rep.q.Last()
		g.rep.End()
		wantEqual(t, "the meta is written", g.rep.q.Last() > before, c.writes)
	}
}

func TestReopenedOriginKeepsItsIdentityWhenItsOldEntryCloses(t *testing.T) {
	var table originTable
	table.load([]backingqueue.Origin{{Ref: 1, ID: chX}, {Ref: 2, ID: chX}})
	newer := table.find(chX)
	table.drop(table.byRef[1])
	wantEqual(t, "origin", table.find(chX), newer)
	table.drop(newer)
	wantEqual(t, "origin after its end", table.find(chX), nil)
}

func TestNoReferenceIsUsedBeforeTheDiskKnowsIt(t *testing.T) {
	g := newRig(t, mB, nil)
	for ref := uint64(1); ref < 9; ref++ {
		g.must(g.rep.open(ref, 0, backingqueue.OriginID{Node: "x", Channel: ref}))
		stored, err := decodeMeta(g.rep.q.Meta())
		g.must(err)
		wantEqual(t, "the stored next reference is higher", stored.nextRef > ref, true)
	}
}

func TestMirrorSyncsAtOnceAfterEnoughBytesOrEnoughBatches(t *testing.T) {
	g := receiving(t, Limits{StoreBytes: 100, StoreBatches: 3})
	syncs, in := g.countSyncs(), g.rep.incoming
	for _, bytes := range []int{99, 1, 1, 1, 1} {
		in.batch, in.to = in.batch+1, 1
		g.rep.endBatch(bytes)
	}
	wantEqual(t, "syncs", syncs.asked, "soon now soon soon now ")
}

func TestRemovalOfSeveralBroadcastsIsStableWithTheLast(t *testing.T) {
	g := alone(t, 3).a
	g.meetDamage(1)
	g.assign(2, 1, mA, 2, mA, mB)
	g.settled()
	g.events = nil
	before := g.number
	_, err := g.rep.Backing().Remove(span(1, 4), queue.ReasonPurged, 0)
	g.must(err)
	g.sync()
	g.progress(before+1, before+1)
	g.wants("the mirror has only the removal of the missing position")
	g.progress(g.number, g.number)
	g.wants("the mirror has all", "stable 1")
}

// keepingStore records the removals that are kept.
type keepingStore struct {
	backingqueue.Queue
	kept *[]backingqueue.Range
}

func (s keepingStore) RemoveAndKeep(rs []backingqueue.Range, r backingqueue.Removal) (backingqueue.LSN, error) {
	if r.Cause == backingqueue.Purged && r.At == 77 {
		*s.kept = append(*s.kept, rs...)
	}
	return s.Queue.Remove(rs)
}

func TestCopyKeepsTheMessagesThatWerePurgedWhileTheyWereMissing(t *testing.T) {
	master := alone(t, 5).a
	master.meetDamage(2)
	master.meetDamage(3)
	master.must(master.rep.removeMissing(1, span(1, 6), queue.ReasonPurged, kept{backingqueue.Purged, 77}))
	purge := master.rep.DescribePurge()

	holder, keptRanges := alone(t, 5).a, []backingqueue.Range{}
	holder.rep.q, holder.rep.assignment.Purge = keepingStore{holder.rep.q, &keptRanges}, &purge
	holder.must(holder.rep.dropRemoved(span(1, 5)))
	if !slices.Equal(keptRanges, span(2, 4)) || holder.rep.q.Stats().Messages != 1 {
		t.Errorf("the copy keeps %v, and holds %d messages", keptRanges, holder.rep.q.Stats().Messages)
	}
}
