package mirror

import (
	"errors"
	"testing"

	"warren/dataplane/gm"
	"warren/dataplane/queue"
	"warren/dataplane/queue/ages"
	"warren/dataplane/storage/backingqueue"
)

func TestMasterFailsWhenItsOutboxOverflows(t *testing.T) {
	g := newRig(t, mA, nil, limitedTo(Limits{OutboxOperations: 1}))
	g.assign(2, 1, mA, 2, mA, mB)
	g.full = true
	g.must(g.rep.broadcastControl(encodeNeedPosition()))
	if err := g.rep.broadcastControl(encodeNeedPosition()); !errors.Is(err, gm.ErrWindowFull) {
		t.Errorf("the second operation gives %v", err)
	}
}

func TestGatheredOperationsLeaveWhenTheyFillAMessage(t *testing.T) {
	small := encodeOriginClosed(1)
	g := newRig(t, mA, nil, limitedTo(Limits{GatherBytes: len(joinOps(encodeOriginClosed(1), small))}))
	g.assign(2, 1, mA, 2, mA, mB)
	g.sent = nil
	for want := range 2 {
		g.must(g.rep.gatherSmallOp(encodeOriginClosed(1)))
		wantEqual(t, "broadcasts", len(g.sent), want)
	}
}

// refusingStore admits no message.
type refusingStore struct {
	backingqueue.Queue
	err error
}

func (s refusingStore) Admit(backingqueue.Entry) error { return s.err }

func TestPublishThatCanNeverFitIsRefusedAlsoWhenItIsRepeated(t *testing.T) {
	g := alone(t, 0).a
	store := g.rep.q
	g.rep.q = refusingStore{store, backingqueue.ErrTooLarge}
	g.publish(1, queue.PublishRefused)
	g.rep.q = store
	g.publish(1, queue.PublishRefused)
}

func TestRepeatIsConfirmedOnlyOnceAndOnlyToAnAttachedOrigin(t *testing.T) {
	g := alone(t, 1).a
	g.settled()
	g.wants("the publish", "confirm 1")
	g.publish(1, queue.PublishDuplicate)
	g.settled()
	g.wants("its repeat")
	g.publish(2, queue.PublishStored)
	g.must(g.rep.Backing().CloseOrigin(chX))
	g.settled()
	g.wants("a publish of a closed origin")
}

func TestMasterAwaitsAMirrorOnlyWhileItIsAloneAndMayNotConfirm(t *testing.T) {
	for name, change := range map[string]func(*Replica){
		"it may confirm alone": func(r *Replica) { r.ConfirmAlone(true) },
		"a mirror has joined":  func(r *Replica) { r.term.second.from = 4 },
		"it hands over":        func(r *Replica) { r.role = Ending },
	} {
		g := bereft(t)
		change(g.rep)
		wantEqual(t, "it awaits a mirror when "+name, g.rep.AwaitsMirror(), false)
	}
}

func TestArrivalMarksAreStoredOnlyForMessagesThatOutliveARestart(t *testing.T) {
	calendar := &playedCalendar{now: minute}
	g := newRig(t, mA, nil, calendar.configure)
	g.assign(1, 1, mA, 1, mA)
	wantEqual(t, "marks of an empty queue", len(g.rep.Arrivals()), 0)
	g.attach(1)
	_, _, err := g.rep.Backing().Publish(chX, backingqueue.Entry{Number: 1})
	g.must(err)
	g.must(g.rep.markUndatedArrivals())
	wantEqual(t, "stored marks of a transient message", len(g.rep.arrivals.stored), 0)
	g.rep.lacking.positions = runsOf(9, 9)
	g.must(g.rep.markUndatedArrivals())
	wantEqual(t, "stored marks once a message may be sent to the copy", len(g.rep.arrivals.stored), 1)
	written := g.rep.q.Last()
	g.must(g.rep.storeArrivals())
	wantEqual(t, "the store's last change after storing the same marks", g.rep.q.Last(), written)
}

func TestMessagesWithoutAMarkAreDatedOnceAndStored(t *testing.T) {
	for _, lacking := range [][]backingqueue.Range{nil, runsOf(9, 9)} {
		g := newRig(t, mB, nil)
		g.mirror(1)
		g.rep.lacking.positions, g.rep.cfg.Calendar = lacking, &playedCalendar{now: minute}
		g.rep.End()
		wantEqual(t, "stored marks", g.rep.arrivals.stored, ages.Table{{Arrival: ages.Arrival{To: minute}}})
	}
}

func TestMarksOfMessagesThatHaveLeftAreDropped(t *testing.T) {
	calendar := &playedCalendar{}
	p := dated(t, calendar, 3)
	wantEqual(t, "a message at the end of a span is within it", p.a.rep.mayHold(0, 1), false)
	p.remove(1, 2, 3)
	calendar.now = 4 * minute
	p.a.publish(4, queue.PublishStored)
	wantEqual(t, "marks", len(p.a.rep.Arrivals()), 1)
}

func TestTransferIsEstimatedFromWhatIsLeftAndTheAverageSize(t *testing.T) {
	r := alone(t, 9).a.rep
	run := &syncRun{baseline: 10, uncompared: 3}
	run.progress.Done, run.progress.Bytes = 2, 100
	wantEqual(t, "transfer", r.transferOf(run), Transfer{Sent: 100, Bytes: 100 + 4*(entryOverhead+2)})
}

func TestPersistedMessagesAreReportedForEachSender(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(0)
	g.sync()
	g.hear(mA, pubOp(1, 1, "m1"))
	g.hear(mC, encodeNeedPosition())
	g.sync()
	wantEqual(t, "persisted", g.persisted, g.from)
}

func TestRingMessageOfAnotherVersionOrWithTooFewFieldsIsADefect(t *testing.T) {
	valid := encodeRefused(1, 2)
	for name, index := range map[string]int{"version": 0, "number of fields": 1} {
		payload := append([]byte(nil), valid...)
		payload[index]--
		if err := decodeOps(payload, &op{}, func(*op) error { return nil }); !errors.Is(err, ErrDefect) {
			t.Errorf("a lower %s gives %v", name, err)
		}
	}
}
