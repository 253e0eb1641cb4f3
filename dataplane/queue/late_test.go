package queue_test

import (
	"fmt"
	"slices"
	"testing"

	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// promoteWithout fails over to a master that lacks the messages at the positions, and knows those positions.
func (r *rig) promoteWithout(seqs ...uint64) {
	r.t.Helper()
	r.stable()
	for _, seq := range seqs {
		r.b.append(fakeOp{kind: 'm', entry: r.b.Entries[seq]})
	}
	r.failover("a", len(r.b.log), false)
	r.stable()
}

// wantLateCounts compares the numbers of ready, unacknowledged and missing messages.
func (r *rig) wantLateCounts(ready, unacked, missing int) {
	r.t.Helper()
	n := r.proc.Counters()
	wantEqual(r.t, "ready, unacknowledged and missing", [3]int{n.Ready, n.Unacked, len(r.b.missing)}, [3]int{ready, unacked, missing})
}

func letterOf(body string, reason queue.Reason) string {
	return fmt.Sprintf("letter %s %d", body, reason)
}

func TestLateMessageThatAConsumerHoldsDoesNotComeAgain(t *testing.T) {
	for _, priorities := range []int{0, 2} {
		r := newRig(t, queue.Options{Priorities: priorities})
		r.fill("a b c")
		r.consume("c", 1, origin.Consume{Prefetch: 3})
		r.want("c1 a", "c1 b", "c1 c")
		r.promoteWithout(1, 2, 3)
		r.fill("d e")
		r.wantLateCounts(2, 0, 3) // the late messages still count against the prefetch
		r.ack("c", 1, "a")
		r.want("c1 d")
		r.wantLateCounts(1, 1, 2)
		r.regain(2)
		r.regain(3)
		r.want()
		r.wantLateCounts(1, 3, 0)
		wantEqual(t, "unacknowledged bytes", r.proc.Counters().UnackedBytes, 3)
		r.ack("c", 1, "b")
		r.requeue("c", 1, "c")
		r.want("c1 e", "c1 c again")
		r.wantHeld("c d e")
	}
}

func TestLateMessageThatIsGivenBackComesWhenItHasArrived(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("a b")
	r.consume("c", 1, origin.Consume{})
	r.want("c1 a", "c1 b")
	r.promoteWithout(1, 2)
	r.requeue("c", 1, "a")
	r.die("c")
	r.consume("b", 2, origin.Consume{})
	r.wantLateCounts(0, 0, 2)
	r.regain(1)
	r.regain(2)
	r.want("b2 a again", "b2 b again")
}

func TestRejectedLateMessageDiesWhenItHasArrivedEvenAtAnotherMaster(t *testing.T) {
	for deadLetter, letters := range map[bool][]string{false: nil, true: {letterOf("a", queue.ReasonRejected)}} {
		r := newRig(t, queue.Options{})
		r.set(queue.Settings{DeadLetter: deadLetter})
		r.fill("a")
		r.consume("c", 1, origin.Consume{})
		r.want("c1 a")
		r.promoteWithout(1)
		r.reject("c", 1, "a")
		r.stable()
		r.wantKeptAcks("c", 0)
		r.promoteWithout()
		r.regain(1)
		r.stable()
		r.want(letters...)
		r.wantLateCounts(0, 0, 0)
	}
}

func TestLateMessageKeepsTheDelayOfItsRetryAndItsDeliveryLimit(t *testing.T) {
	r := newRig(t, queue.Options{})
	settings := retrying()
	r.set(settings)
	r.at(1000)
	r.fill("a b")
	r.consume("c", 1, origin.Consume{})
	r.promoteWithout(1, 2)
	r.seen = nil
	r.requeue("c", 1, "a-0")
	settings.DeliveryLimit = limit(0)
	r.set(settings)
	r.requeue("c", 1, "b-0")
	wantEqual(t, "delayed messages while they are late", r.proc.Counters().Delayed, 0)
	r.regain(1)
	r.regain(2)
	r.want()
	r.wantHeld("a")
	r.at(1100)
	wantEqual(t, "deliveries when the retry is due", len(r.seen), 1)
}

func TestNewerMessagesPushLateOnesOutOfAFullQueue(t *testing.T) {
	for deadLetter, letters := range map[bool][]string{false: nil, true: {letterOf("old", queue.ReasonDropped)}} {
		r := newRig(t, queue.Options{})
		r.set(queue.Settings{MaxLength: limit(2), DeadLetter: deadLetter})
		r.fill("old young")
		r.promoteWithout(1, 2)
		r.fill("new")
		r.wantLateCounts(1, 0, 2)
		r.consume("c", 1, origin.Consume{})
		r.want("c1 new")
		r.promoteWithout()
		r.regain(1)
		r.regain(2)
		r.stable()
		r.want(append(letters, "c1 young again")...)
	}
}

func TestLengthLimitSparesLateMessagesThatAreHeldOrBehindReadyOnes(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("a b c d")
	r.get("c", 1)
	r.promoteWithout(1, 3)
	r.set(queue.Settings{MaxLength: limit(2)})
	r.wantHeld("b d")
	r.set(queue.Settings{})
	r.regain(1)
	r.regain(3)
	r.wantHeld("a b c d")
}

func TestLateMessagesRefuseNoPublisher(t *testing.T) {
	r := newRig(t, queue.Options{Copies: &damagedCopies{recoverable: 2}})
	r.set(queue.Settings{MaxLength: limit(2), Overflow: queue.RejectPublish})
	r.fill("a b")
	r.promoteWithout(1, 2)
	r.fill("c d")
	r.regain(1)
	r.regain(2)
	r.wantHeld("a b c d")
}

func TestPurgeRemovesLateMessagesUnlessTheyAreHeldOrAwaitTheirLetters(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{DeadLetter: true})
	r.fill("a b c d")
	r.get("c", 1)
	r.get("c", 1)
	r.promoteWithout(1, 2, 3, 4)
	r.reject("c", 1, "b")
	r.called(r.atts["c"].Purge(ch(1)))
	r.wantLateCounts(0, 0, 2)
	first, _ := r.b.NextMissing(0)
	second, _ := r.b.NextMissing(first + 1)
	wantEqual(t, "positions that stay", [2]uint64{first, second}, [2]uint64{1, 2})
}

func TestMessageThatADiskLosesWhileItIsHeldIsLate(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("a b")
	r.get("c", 1)
	r.b.append(fakeOp{kind: 'm', entry: r.b.Entries[1]})
	r.proc.MissingChanged()
	r.wantLateCounts(1, 0, 1)
	r.ack("c", 1, "a")
	r.wantLateCounts(1, 0, 0)
}

func TestSurplusProtectsLateMessages(t *testing.T) {
	r := withSurplus(t, queue.Settings{MaxLength: limit(2)})
	r.promoteWithout(1, 2, 3, 4)
	for seq := range uint64(4) {
		r.regain(seq + 1)
	}
	r.wantHeld("a b c d")
}

func TestLateMessageOfAPriorityQueueThatIsRequeuedComesOnce(t *testing.T) {
	r := newRig(t, queue.Options{Priorities: 2})
	r.fill("a b")
	r.get("c", 1)
	r.get("c", 1)
	r.promoteWithout(1, 2)
	r.requeue("c", 1, "a")
	r.regain(1)
	r.regain(2)
	r.requeue("c", 1, "b")
	r.seen = nil
	r.consume("b", 2, origin.Consume{NoAck: true})
	wantEqual(t, "deliveries", len(r.seen), 2)
}

func TestTargetMustRememberTheLetterOfALateMessage(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{DeadLetter: true})
	r.fill("a")
	r.get("c", 1)
	r.reject("c", 1, "a")
	r.stable()
	sent := protocol.Position{Epoch: r.b.EpochOf(1), Seq: 1}
	r.promoteWithout(1)
	r.stable()
	gone, ok := r.proc.CompletedLetters([]protocol.Position{sent})
	wantEqual(t, "the master answers", ok, true)
	wantEqual(t, "completed letters", len(gone), 0)
}

func TestCausesOfRemovals(t *testing.T) {
	r := newRig(t, queue.Options{})
	causes := func() (all []backingqueue.Cause) {
		for _, op := range r.b.log {
			if op.kind == 'r' && op.ranges[0].Last > 0 {
				all = append(all, op.cause)
			}
		}
		return all
	}
	r.set(queue.Settings{MaxLength: limit(4)})
	r.fill("a b c d e")
	r.get("c", 1)
	r.ack("c", 1, "b")
	r.get("c", 1)
	r.reject("c", 1, "c")
	r.set(queue.Settings{DeadLetter: true})
	for seq, name := range []string{4: "d", 5: "e"} {
		if name == "" {
			continue
		}
		r.get("c", 1)
		r.reject("c", 1, name)
		r.stable()
		at := protocol.Position{Epoch: r.b.EpochOf(uint64(seq)), Seq: uint64(seq)}
		if name == "e" {
			r.proc.LetterLost(at)
		}
		if err := r.proc.LettersDone([]protocol.Position{at}); err != nil {
			t.Fatal(err)
		}
	}
	want := []backingqueue.Cause{backingqueue.OverLength, backingqueue.Acknowledged, backingqueue.Rejected, 0, backingqueue.Rejected}
	if got := causes(); !slices.Equal(got, want) {
		t.Errorf("the causes are %q, want %q", got, want)
	}
}
