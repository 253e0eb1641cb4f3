package queue_test

import (
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// lostLetter returns a queue whose new master lacks a dead letter that a consumer on node b holds. No node is sending the letter.
func lostLetter(t *testing.T, o queue.Options, s queue.Settings) *rig {
	r := newRig(t, o)
	r.set(s)
	r.sendLetter()
	r.get("b", 1)
	r.want("b1 dead")
	r.atts["c"].ForgetLetter(letterID)
	r.failover("a", 0, false)
	return r
}

func (r *rig) sendLetter() {
	r.atts["c"].PublishLetter(letterID, message.Message{Body: []byte("dead")}, true, false)
	r.run()
}

// The letter's source may repeat it to a later master, which must know what the consumer has decided.
func TestOutcomeOfAMissingLetterOutlivesTheMaster(t *testing.T) {
	ack := func(r *rig) { r.ack("b", 1, "dead") }
	reject := func(r *rig) { r.reject("b", 1, "dead") }
	for _, c := range []struct {
		name       string
		settle     func(*rig)
		deadLetter bool
		// needed is 1 if the queue still needs the message, to make a dead letter of it. The node keeps its rejection until then.
		needed int
	}{
		{"acknowledged", ack, false, 0},
		{"acknowledged in a queue with a dead letter exchange", ack, true, 0},
		{"rejected", reject, false, 0},
		{"rejected in a queue with a dead letter exchange", reject, true, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := lostLetter(t, queue.Options{}, queue.Settings{DeadLetter: c.deadLetter})
			c.settle(r)
			r.wantKeptAcks("b", 1)
			r.stable()
			r.wantKeptAcks("b", c.needed)
			wantEqual(t, "sources", r.proc.Sources(), []backingqueue.OriginID{letterID})
			wantEqual(t, "letters that count as received", r.b.table[letterID].Number, uint64(1-c.needed))
			r.failover("a", len(r.b.log), false)
			r.sendLetter()
			r.stable()
			wantEqual(t, "stored messages", r.logged('p'), c.needed)
			wantEqual(t, "dead letters", len(r.letters), c.needed)
		})
	}
}

func TestThrottledNodeIsRelievedOfTheRejectionOfAMissingLetter(t *testing.T) {
	r := lostLetter(t, queue.Options{UnstableAcks: 1}, queue.Settings{DeadLetter: true})
	r.reject("b", 1, "dead")
	r.stable()
	r.wantKeptAcks("b", 0)
	r.sendLetter()
	r.stable()
	wantEqual(t, "dead letters", len(r.letters), 1)
}

func TestMissingLetterThatWasGivenBackIsStoredWhenItComesAgain(t *testing.T) {
	r := lostLetter(t, queue.Options{}, queue.Settings{})
	r.requeue("b", 1, "dead")
	wantEqual(t, "sources", len(r.proc.Sources()), 0)
	r.sendLetter()
	r.get("b", 1)
	r.want("b1 dead again")
}

func TestRejectionOfAMissingLetterIsReleasedWhenItsSourceHasForgottenIt(t *testing.T) {
	r := lostLetter(t, queue.Options{}, queue.Settings{DeadLetter: true})
	r.reject("b", 1, "dead")
	r.stable()
	r.must(r.proc.ForgetSources(r.proc.Sources()))
	r.stable()
	r.wantKeptAcks("b", 0)
}

func TestSweepForgetsOnlyLetters(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("m")
	r.sendLetter()
	r.stable()
	r.must(r.proc.ForgetSources([]backingqueue.OriginID{r.b.Origins()[0].ID, letterID}))
	if left := r.b.Origins(); len(left) != 1 || queue.IsLetter(left[0].ID) {
		t.Errorf("the origins %v are left, want only that of the channel", left)
	}
}

func TestSourcesAreNeitherListedNorForgottenWhileNodesAttach(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.sendLetter()
	r.stable()
	r.cut["b"] = true
	r.failover("a", len(r.b.log), false)
	r.stable()
	wantEqual(t, "sources", len(r.proc.Sources()), 0)
	_, answers := r.proc.CompletedLetters(nil)
	wantEqual(t, "it tells which of its own letters are complete", answers, false)
	r.must(r.proc.ForgetSources([]backingqueue.OriginID{letterID}))
	r.cut["b"] = false
	r.relink("b")
	wantEqual(t, "sources", len(r.proc.Sources()), 1)
}

func TestMissingMessageCountsTowardsThePrefetchAfterItsArrival(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.consume("b", 1, origin.Consume{Prefetch: 1})
	r.pub("c", 1, "m", "n")
	r.want("b1 m")
	r.failover("a", 0, false)
	r.want()
	r.ack("b", 1, "m")
	r.want("b1 n")
}
