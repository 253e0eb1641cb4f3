package queue_test

import (
	"testing"

	"warren/dataplane/origin"
	"warren/dataplane/queue"
)

// rejectOne has a consumer on node b reject a message, whose letter is under way then.
func rejectOne(t *testing.T, o queue.Options, s queue.Settings) *rig {
	r := newRig(t, o)
	r.set(s)
	r.pub("b", 1, "m")
	r.stable()
	r.get("b", 1)
	var ids []uint64
	for _, id := range r.ids {
		ids = append(ids, id)
	}
	r.atts["b"].Reject(ch(1), ids)
	r.run()
	r.stable()
	if len(r.letters) != 1 {
		t.Fatalf("%d letters", len(r.letters))
	}
	r.wantKeptAcks("b", 1)
	return r
}

// Until every copy knows that a message waits as a dead letter, only the rejection keeps a new master from delivering it.
func TestRejectionIsKeptUntilItsMarkIsStable(t *testing.T) {
	r := rejectOne(t, queue.Options{Attempts: inBody{}}, queue.Settings{DeadLetter: true, KeepLetters: true, Majority: true})
	r.proc.LettersParked(positions(r.letters[0]))
	r.run()
	r.wantKeptAcks("b", 1)
	r.stable()
	r.wantKeptAcks("b", 0)
}

func TestRejectionIsKeptOverANewLink(t *testing.T) {
	r := rejectOne(t, queue.Options{}, queue.Settings{DeadLetter: true})
	r.atts["b"].LinkDown(nid("a"))
	r.atts["b"].LinkUp(nid("a"))
	r.run()
	r.stable()
	r.wantKeptAcks("b", 1)
	r.done(0)
	r.stable()
	r.wantKeptAcks("b", 0)
}

// A new master lacks a message that was rejected. It comes again just when the node that rejected it has begun a new session.
func TestRejectedMessageArrivesBetweenSessions(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.set(queue.Settings{DeadLetter: true})
	r.pub("c", 1, "m")
	r.get("b", 1)
	r.atts["b"].Reject(ch(1), r.idsOf("b", []string{"m"}))
	r.run()
	r.cut["c"] = true
	r.failover("a", 0, false)
	relink := func(node string) {
		r.atts[node].LinkDown(nid("a"))
		r.atts[node].LinkUp(nid("a"))
	}
	relink("b")
	for _, o := range r.atts["b"].Outputs() { // its Hello alone arrives
		if o.Kind == origin.Send {
			r.must(r.proc.Handle(nid("b"), o.Message))
		}
	}
	r.cut["b"], r.cut["c"] = true, false
	relink("c")
	r.run()
	r.cut["b"] = false
	relink("b")
	r.run()
	r.stable()
	r.wantKeptAcks("b", 1)
	r.done(len(r.letters) - 1)
	if r.held() != "" {
		t.Errorf("the queue holds %q after its letter has arrived", r.held())
	}
}
