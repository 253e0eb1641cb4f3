package queue_test

import (
	"strings"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/metadata/base/clock"
)

const restoreRun = 7

var restoreID = queue.RestoreOrigin(restoreRun, 1)

func (r *rig) beginRestore(holdLetters bool) queue.Restore {
	r.t.Helper()
	restore := r.proc.Restore(restoreID)
	r.must(restore.Begin(false, holdLetters))
	return restore
}

// restore appends messages under the numbers from first on, and makes them stable.
func (r *rig) restore(first uint64, messages ...queue.RestoreMessage) {
	r.t.Helper()
	taken, err := r.proc.Restore(restoreID).Append(first, messages)
	r.must(err)
	wantEqual(r.t, "restored messages", taken, len(messages))
	r.run()
	r.stable()
}

// backup has a message for each word.
func backup(bodies string) (messages []queue.RestoreMessage) {
	for b := range strings.FieldsSeq(bodies) {
		messages = append(messages, queue.RestoreMessage{Message: message.Message{Body: body(b)}})
	}
	return messages
}

func (r *rig) wantRestoreState(want queue.RestoreState) {
	r.t.Helper()
	got, err := r.proc.Restore(restoreID).State()
	r.must(err)
	wantEqual(r.t, "state of the restore", got, want)
}

func TestRestoreKnowsHowFarItHasCome(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("x")
	r.wantRestoreState(queue.RestoreState{Messages: 1})
	restore := r.beginRestore(false)
	r.b.window = 2
	taken, err := restore.Append(1, backup("a b c"))
	r.must(err)
	wantEqual(t, "messages that a full ring takes", taken, 2)
	r.stable()

	r.cut["c"] = true
	r.failover("b", len(r.b.log), true)
	_, err = restore.State()
	wantEqual(t, "while a node has not attached", err, queue.ErrIdle)
	r.die("c")
	r.wantRestoreState(queue.RestoreState{Begun: true, Number: 3, Messages: 4}) // the third was taken when the ring had room
	r.restore(5, backup("e")...)
	r.wantRestoreState(queue.RestoreState{Begun: true, Number: 5, Messages: 5})
	r.must(restore.End())
	r.wantRestoreState(queue.RestoreState{Messages: 5})
	wantEqual(t, "counts after the end", restore.Count(), queue.RestoreCounts{})
}

func TestPurgingRestoreEndsUnfinishedOnes(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("x")
	r.beginRestore(false)
	r.restore(1, backup("a")...)
	r.must(r.proc.Restore(queue.RestoreOrigin(8, 1)).Begin(true, false))
	r.wantRestoreState(queue.RestoreState{})
	r.fill("y")
	r.wantHeld("y")
}

func TestRestoreAccountsForEveryMessage(t *testing.T) {
	r := newRig(t, queue.Options{})
	restore := r.beginRestore(false)
	r.restore(1, backup("a b c d e f g h")...)
	r.fill("x")
	others, newest := restore.Locate()
	wantEqual(t, "other messages, and the newest restored one", [2]uint64{others, newest}, [2]uint64{1, 8})
	for range 3 {
		r.get("c", 1)
	}
	r.ack("c", 1, "a")
	r.reject("c", 1, "b")
	r.set(queue.Settings{MaxLength: limit(5)})
	wantEqual(t, "counts", restore.Count(), queue.RestoreCounts{Held: 5, Consumed: 2, Dropped: 1, Delivering: true})
	r.called(r.atts["c"].Purge(ch(1)))
	r.ack("c", 1, "c")
	r.stable()
	r.failover("b", len(r.b.log), true)
	wantEqual(t, "counts of the next master", restore.Count(), queue.RestoreCounts{Consumed: 3, Dropped: 1, Purged: 4})
	r.fill("y z")
	others, newest = restore.Locate()
	wantEqual(t, "without restored messages", [2]uint64{others, newest}, [2]uint64{2, 0})
}

func TestRestoreHoldsItsDeadLettersUntilTheyAreReleased(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{DeadLetter: true, TTL: limit(100)})
	restore := r.beginRestore(true)
	r.restore(1, backup("a b c d")...)
	r.fill("x")
	r.get("c", 1)
	r.reject("c", 1, "a")
	r.at(100)
	r.stable()
	r.must(restore.ReleaseLetters([]uint64{restoreRun}))
	r.run()
	r.stable()
	r.want("c1 a", "letter a 5", "letter x 2")
	wantEqual(t, "marks as restored", []bool{r.letters[0].Restored, r.letters[1].Restored}, []bool{true, false})
	wantEqual(t, "counts", restore.Count(), queue.RestoreCounts{Consumed: 1, Dropped: 3, Waiting: 3, Holding: true})

	r.must(restore.ReleaseLetters(nil))
	r.run()
	r.stable()
	r.want("letter b 2", "letter c 2", "letter d 2")
	r.proc.LetterLost(r.letters[2].Position)
	r.done(0, 1, 2, 3, 4)
	r.stable()
	r.failover("b", len(r.b.log), true)
	wantEqual(t, "final counts", restore.Count(), queue.RestoreCounts{Consumed: 1, Dropped: 3, PassedOn: 2, Unrouted: 1})
}

func TestPurgeTakesTheLettersThatARestoreHolds(t *testing.T) {
	for _, records := range []int{0, 1} {
		r := newRig(t, queue.Options{Limits: queue.Limits{PendingLetters: records}})
		r.set(queue.Settings{DeadLetter: true, TTL: limit(100)})
		restore := r.beginRestore(true)
		r.restore(1, backup("a b c")...)
		r.fill("x")
		r.at(100)
		r.stable()
		r.called(r.atts["c"].Purge(ch(1)))
		r.stable()
		wantEqual(t, "purged messages", r.call.Messages, 3)
		wantEqual(t, "counts", restore.Count(), queue.RestoreCounts{Purged: 3, Holding: true})
		wantEqual(t, "letters", r.released(), []string{"x"})
		r.wantHeld("x")
	}
}

func TestRewindRemovesOnlyWaitingMessagesOfItsRestore(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(retrying())
	restore := r.beginRestore(false)
	r.restore(1, backup("held delayed ready")...)
	r.fill("other")
	r.get("c", 1)
	r.get("c", 1)
	r.requeue("c", 1, "delayed-0")
	r.must(restore.Rewind(true))
	r.wantHeld("held other")
	r.wantRestoreState(queue.RestoreState{Begun: true, Messages: 2})
	wantEqual(t, "counts", restore.Count(), queue.RestoreCounts{Delivering: true, Holding: true})
}

func TestRestoreHasNoRoomThatCostsOtherMessages(t *testing.T) {
	retention := queue.Retention{MaxBytes: limit(3 * (1 + queue.RetainedOverhead))}
	for name, c := range map[string]struct {
		settings queue.Settings
		others   string
		room     int
	}{
		"no limit":              {queue.Settings{}, "x", 4},
		"length":                {queue.Settings{MaxLength: limit(4)}, "x", 2},
		"bytes":                 {queue.Settings{MaxBytes: limit(5)}, "xx", 2},
		"retention":             {queue.Settings{Retention: retention}, "x", 1},
		"only its own messages": {queue.Settings{MaxLength: limit(2)}, "", 4},
		"nothing is dropped":    {queue.Settings{MaxLength: limit(2), Overflow: queue.RejectPublish}, "x", 4},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, queue.Options{})
			r.set(c.settings)
			restore := r.beginRestore(false)
			r.restore(1, backup("a")...)
			r.fill(c.others)
			wantEqual(t, "room", restore.RoomFor(backup("b c d e")), c.room)
		})
	}
}

func TestRestoredMessagesThatAreNotReadyHideNoOthers(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{MaxLength: limit(2), DeadLetter: true})
	restore := r.beginRestore(false)
	r.restore(1, backup("held dead")...)
	r.get("c", 1)
	r.get("c", 1)
	r.reject("c", 1, "dead")
	r.fill("x")
	wantEqual(t, "room", restore.RoomFor(backup("a b")), 1)
}

func TestRestoredMessagesKeepTheirMarksCountsAndExpiries(t *testing.T) {
	r := newRig(t, queue.Options{Attempts: inBody{}})
	r.set(queue.Settings{CountDeliveries: true, TTL: limit(100)})
	r.beginRestore(false)
	messages := backup("new marked counted dead kept")
	messages[1].Delivered = true
	messages[2].Delivered, messages[2].Returns = true, 2
	messages[3].Returns = queue.DeathMark + int(queue.ReasonRejected)
	messages[4].KeepExpiry, messages[4].Message.Expiry = true, 900
	r.restore(1, messages...)
	wantEqual(t, "expiries", r.times(), []clock.Even{100, 100, 100, 100, 900})
	r.consume("c", 1, origin.Consume{})
	r.want("c1 new-0", "c1 marked-0 again", "c1 counted-2 again", "c1 dead-0", "c1 kept-0")
}

func TestRestoredDeadLetterGoesOnWhereLettersAreKept(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{DeadLetter: true, KeepLetters: true})
	restore := r.beginRestore(false)
	messages := backup("dead live")
	messages[0].Returns = queue.DeathMark + int(queue.ReasonRejected)
	r.restore(1, messages...)
	r.want("letter dead 5")
	r.done(0)
	wantEqual(t, "counts", restore.Count(), queue.RestoreCounts{Held: 1, Dropped: 1, PassedOn: 1})
}

func TestRestoredDelayedMessageStaysDueWhenItWas(t *testing.T) {
	r := newRig(t, queue.Options{Delays: byBody{}})
	r.at(1000)
	r.beginRestore(false)
	messages := backup("300 200")
	messages[0].Message.Expiry = 1050
	r.restore(1, messages...)
	wantEqual(t, "due times", r.times(), []clock.Even{1050, 1200})
}
