package queue_test

import (
	"fmt"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// What has to wait holds up nothing that is unrelated to it.

// letter has node n send this queue a dead letter of another queue.
func (r *rig) letter(n string, position uint64, body string) {
	id := backingqueue.OriginID{Incarnation: 99, Connection: 1, Channel: position}
	r.atts[n].PublishLetter(id, message.Message{Body: []byte(body)}, false, false)
	r.run()
}

// The consumer acknowledges far more than UnstableAcks behind a rejection whose letter never arrives.
func TestRejectionHoldsUpNoAcknowledgements(t *testing.T) {
	r := rejectOne(t, queue.Options{Limits: queue.Limits{UnstableAcks: 4}}, queue.Settings{DeadLetter: true})
	r.proc.LettersParked(positions(r.letters[0]))
	r.stable()
	r.wantKeptAcks("b", 0)
	r.consume("b", 2, origin.Consume{Prefetch: 1})
	for i := range 10 {
		body := fmt.Sprint("n", i)
		r.seen = nil
		r.pub("c", 1, body)
		r.want("b2 " + body)
		r.ack("b", 2, body)
		r.stable()
	}
	r.wantKeptAcks("b", 0)
	r.seen = nil
	r.failover("c", len(r.b.log), true)
	r.stable()
	r.want(fmt.Sprint("letter m ", queue.ReasonRejected))
}

func TestWaitingLetterHoldsUpNoNacks(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.b.window = 1
	r.pub("b", 1, "m1", "m2") // the second waits for the ring
	r.proc.SetInSync(false)
	r.letter("a", 1, "l")
	r.stable()
	r.want("b1 nacked 2-2")
	r.proc.SetInSync(true)
	r.run()
	r.stable()
	r.want("b1 confirmed 1-1", "a0 lettered: no error")
}

// Dead letters need no credit, so one that comes while the window of publishes is full breaks no rule.
func TestLetterBesideAFullWindow(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{PublishCount: 2}})
	r.b.window = 1
	r.pub("b", 1, "m1", "m2", "m3")
	r.letter("b", 1, "l")
	r.wantCounts(1, 0)
	for range 4 {
		r.stable()
	}
	r.wantHeld("m1 l m2 m3")
}

// A letter that is closed while it waits has taken no credit, and must give none back.
func TestClosedLetterEarnsNoCredit(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{PublishCount: 1}})
	r.b.window = 1
	r.pub("b", 1, "m1")
	r.letter("b", 1, "l")
	r.atts["b"].CloseLetter(backingqueue.OriginID{Incarnation: 99, Connection: 1, Channel: 1})
	r.run()
	r.stable()
	r.pub("b", 1, "m2", "m3", "m4")
	if c := r.proc.Counters(); c.Held != 1 || c.Defects != 0 {
		t.Errorf("%d publishes wait at the master, with %d defects; the window allows one", c.Held, c.Defects)
	}
}

// Beyond PendingLetters, expired and rejected messages still leave the consumers' way, and each gets its letter in the end.
func TestLettersBeyondTheirRecords(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{PendingLetters: 1}})
	r.set(queue.Settings{DeadLetter: true})
	for _, body := range []string{"e1", "e2", "e3"} {
		r.send("b", 1, message.Message{Body: []byte(body), Expiry: 10})
	}
	r.pub("b", 1, "m1", "m2")
	r.at(10)
	r.stable()
	r.seen = nil
	r.consume("c", 1, origin.Consume{Prefetch: 1})
	r.want("c1 m1")
	r.atts["c"].Reject(ch(1), r.idsOf("c", []string{"m1"}))
	r.want("c1 m2")
	r.stable()
	r.wantKeptAcks("c", 0)
	if c := r.proc.Counters(); c.DeadLetters != 4 || c.Ready != 0 || c.ReadyBytes != 0 {
		t.Errorf("%d messages wait for their letters, and %d are ready with %d bytes", c.DeadLetters, c.Ready, c.ReadyBytes)
	}
	for i, want := range []string{"e1 2", "e2 2", "e3 2", "m1 5"} {
		if len(r.letters) != i+1 || fmt.Sprintf("%s %d", r.letters[i].Message.Body, r.letters[i].Reason) != want {
			t.Fatalf("the letters are %+v, and the last should be %q", r.letters, want)
		}
		r.done(i)
		r.stable()
	}
	r.wantHeld("m2")
}

// One Flush makes only so many dead letters. A get must not take that for an empty queue, nor a count show what is about to go.
func TestCallsBehindManyDeaths(t *testing.T) {
	limits := queue.Limits{FlushDiscards: 1, CallDelay: 1}
	r := newRig(t, queue.Options{Limits: limits})
	r.set(queue.Settings{DeadLetter: true})
	for range 6 {
		r.send("b", 1, message.Message{Body: []byte("e"), Expiry: 10})
	}
	r.pub("b", 1, "m")
	r.now = 10
	r.get("c", 1)
	if r.call.Get == nil {
		t.Error("the queue was empty for a get")
	}

	r = newRig(t, queue.Options{Limits: limits})
	r.pub("b", 1, "1", "2", "3", "4", "5", "6")
	r.proc.Configure(queue.Settings{DeadLetter: true, MaxLength: limit(1)})
	_, err := r.atts["c"].Depth(ch(1))
	r.must(err)
	r.run()
	if r.call.Messages != 1 {
		t.Errorf("a queue with a limit of 1 reports %d messages", r.call.Messages)
	}
}
