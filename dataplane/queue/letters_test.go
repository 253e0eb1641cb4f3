package queue_test

import (
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

var letterID = backingqueue.OriginID{Incarnation: 77, Connection: 3, Channel: 9}

// A letter that comes again is known again: over a failover of the target, when its source has moved to another node, and when
// the node that sent it first is gone. Only its source's word, or a sweep, makes the target forget it.
func TestLetterTarget(t *testing.T) {
	r := newRig(t, queue.Options{})
	m := message.Message{Body: body("dead")}
	r.atts["b"].PublishLetter(letterID, m, false, false)
	r.run()
	r.want()
	r.failover("c", len(r.b.log), false) // not answered yet: sent again
	r.stable()
	r.want("b0 lettered: no error")
	r.wantHeld("dead")
	r.atts["c"].PublishLetter(letterID, m, false, false)
	r.run()
	r.stable()
	r.want("c0 lettered: no error")
	r.wantHeld("dead")
	r.atts["b"].CloseLetter(letterID) // a source that is no master any more has no say
	r.run()
	if r.logged('c') != 0 {
		t.Error("closed by the former source")
	}
	r.die("b")
	r.failover("a", len(r.b.log), true) // and c's node is gone
	if n := len(r.proc.Sources()); n != 1 {
		t.Fatalf("%d sources", n)
	}
	r.atts["a"].PublishLetter(letterID, m, false, false)
	r.run()
	r.stable()
	r.want("a0 lettered: no error")
	r.wantHeld("dead")
	r.atts["a"].CloseLetter(letterID)
	r.run()
	if n := len(r.proc.Sources()); n != 0 || r.logged('c') != 1 {
		t.Errorf("%d sources after the letter was removedLetter, %d closed", n, r.logged('c'))
	}
}

// What a source does not hold any more is forgotten by a sweep.
func TestLetterSweep(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.atts["b"].PublishLetter(letterID, message.Message{Body: body("dead")}, false, false)
	r.run()
	r.stable()
	r.atts["b"].ForgetLetter(letterID)
	r.want("b0 lettered: no error")
	ids := r.proc.Sources()
	r.must(r.proc.ForgetSources(ids))
	if n := len(r.proc.Sources()); len(ids) != 1 || n != 0 {
		t.Errorf("%d sources, then %d", len(ids), n)
	}
	r.pub("b", 1, "m1")
	held := queue.Letter{}
	held.Position.Epoch, held.Position.Seq = 1, 2
	gone := held
	gone.Position.Seq = 9
	if got, ok := r.proc.CompletedLetters(positions(held, gone)); !ok || len(got) != 1 || got[0] != gone.Position {
		t.Errorf("forgotten: %v, %t", got, ok)
	}
}

// A queue that is down or deleted says so; the letter stays with its source.
func TestLetterDown(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.cut["b"] = true
	r.atts["b"].PublishLetter(letterID, message.Message{Body: body("dead")}, false, false)
	r.run()
	r.atts["b"].Down(r.epoch)
	r.want("b0 lettered: queue has no master")
	r.atts["b"].PublishLetter(letterID, message.Message{Body: body("dead")}, false, false)
	r.want("b0 lettered: queue has no master")
	if !r.atts["b"].Idle() {
		t.Error("something is kept")
	}
}

// TestDue: what becomes stable after a Flush asks for the next.
func TestDue(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{DeadLetter: true, TTL: limit(100)})
	r.pub("a", 1, "m1")
	r.at(100)
	if r.proc.NeedsFlush() || len(r.letters) != 0 {
		t.Fatalf("before anything is stable: %d letters", len(r.letters))
	}
	r.b.advance(1 << 20)
	if !r.proc.NeedsFlush() {
		t.Error("a letter may be sent, and nobody is told")
	}
	r.run()
	if r.proc.NeedsFlush() || len(r.letters) != 1 {
		t.Errorf("after the Flush: %d letters", len(r.letters))
	}
}

// After a master whose end is not proved, a letter that was sent before may have been delivered; another was not.
func TestDoubtfulLetters(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.doubt = true
	r.failover("c", len(r.b.log), false)
	next := letterID
	next.Channel++
	r.atts["b"].PublishLetter(letterID, message.Message{Body: body("sent before")}, true, false)
	r.atts["b"].PublishLetter(next, message.Message{Body: body("new")}, false, false)
	r.run()
	r.consume("c", 1, origin.Consume{Tag: "t "})
	r.want("c1 t sent before again", "c1 t new")
}

func TestParkedLetterCanBeReadAgainAndIsForgottenOnlyWhenItsRemovalIsStable(t *testing.T) {
	r := rejectedLetter(t)
	sent := r.letters[0]
	r.proc.LettersParked(positions(sent))
	again, ok := r.proc.LetterAt(sent.Position)
	wantEqual(t, "the letter is there", ok, true)
	sent.MaybeSentBefore = true
	wantEqual(t, "letter", again, sent)

	ofAnotherTerm := protocol.Position{Epoch: 9, Seq: sent.Position.Seq}
	wantForgotten := func(when string, answers bool, want ...protocol.Position) {
		t.Helper()
		got, ok := r.proc.CompletedLetters([]protocol.Position{sent.Position, ofAnotherTerm})
		wantEqual(t, "the source answers "+when, ok, answers)
		wantEqual(t, "forgotten "+when, got, want)
	}
	r.stable()
	wantForgotten("while the letter waits", true, ofAnotherTerm)
	r.done(0)
	wantForgotten("while the removal is unstable", false)
	r.stable()
	wantForgotten("in the end", true, sent.Position, ofAnotherTerm)
	_, ok = r.proc.LetterAt(sent.Position)
	wantEqual(t, "the letter is there in the end", ok, false)
}

// rejectedLetter is a queue that has sent the dead letter of its first message, and has a second one.
func rejectedLetter(t *testing.T) *rig {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{DeadLetter: true})
	r.fill("a b")
	r.get("c", 1)
	r.reject("c", 1, "a")
	r.stable()
	return r
}

func TestLetterWhoseMessageIsLostIsGivenUp(t *testing.T) {
	r := rejectedLetter(t)
	r.b.Drop([]backingqueue.Range{{First: 1, Last: 1}})
	_, ok := r.proc.LetterAt(r.letters[0].Position)
	wantEqual(t, "the letter is there", ok, false)
	wantEqual(t, "waiting letters", r.proc.Counters().DeadLetters, 0)
}

func TestConfirmThatBecomesPossibleAfterAFlushAsksForTheNext(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.pub("a", 1, "m")
	wantEqual(t, "due before the message is stable", r.proc.NeedsFlush(), false)
	r.b.advance(1 << 20)
	wantEqual(t, "due once the message is stable", r.proc.NeedsFlush(), true)
	r.want("a1 confirmed 1-1")
	wantEqual(t, "due after the confirm", r.proc.NeedsFlush(), false)
}

func TestDeathMarkReplacesARejection(t *testing.T) {
	for _, atLeastOnce := range []bool{false, true} {
		r := rejectOne(t, queue.Options{}, queue.Settings{DeadLetter: true, Majority: true, KeepLetters: atLeastOnce})
		r.proc.LettersParked(positions(r.letters[0]))
		r.stable()
		r.wantKeptAcks("b", 0)
	}
}
