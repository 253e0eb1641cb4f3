package queue_test

import (
	"testing"

	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
)

// direct hands the master a message as if a node had sent it in its present session.
func (r *rig) direct(n string, m protocol.Message) {
	r.t.Helper()
	*m.Head() = protocol.Header{Epoch: r.epoch, Session: r.sessions[n]}
	r.must(r.proc.Handle(nid(n), m))
}

func TestOnlyTheNodeThatFrozeAQueueUnfreezesIt(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.called(r.atts["b"].PrepareDelete(ch(1), false, false))
	r.atts["c"].AbortDelete()
	r.called(r.atts["b"].Depth(ch(1)))
	r.relink("c")
	wantEqual(t, "frozen", r.proc.IsFrozen(), true)
	r.atts["b"].AbortDelete()
	r.run()
	wantEqual(t, "frozen after the abort", r.proc.IsFrozen(), false)
}

func TestOnlyItsOwnAbortUndoesADeletionInTheSameFlush(t *testing.T) {
	for _, c := range []struct {
		node   string
		op     protocol.Op
		frozen bool
	}{{"b", protocol.OpAbortDelete, false}, {"c", protocol.OpAbortDelete, true}, {"b", protocol.OpDepth, true}} {
		r := newRig(t, queue.Options{})
		r.direct("b", &protocol.Call{Op: protocol.OpPrepareDelete})
		r.direct(c.node, &protocol.Call{Op: c.op})
		r.run()
		wantEqual(t, "frozen", r.proc.IsFrozen(), c.frozen)
	}
}

func TestAbortDropsOnlyTheWaitingDeletionOfItsNode(t *testing.T) {
	for node, frozen := range map[string]bool{"b": false, "c": true} {
		r := rejectedLetter(t)
		call, err := r.atts["b"].PrepareDelete(ch(1), false, false)
		r.called(call, err)
		if node == "b" {
			r.atts["b"].Abandon(call)
		} else {
			r.atts["c"].AbortDelete()
		}
		r.run()
		r.done(0)
		wantEqual(t, "frozen after an abort by "+node, r.proc.IsFrozen(), frozen)
	}
}

func TestCallOfAnEndedSessionIsDropped(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"the link broke":        func(r *rig) { r.proc.LinkDown(nid("c")) },
		"a new session is open": func(r *rig) { r.relink("c") },
	} {
		r := newRig(t, queue.Options{})
		r.fill("a")
		r.direct("c", &protocol.Call{Op: protocol.OpPurge})
		end(r)
		r.run()
		wantEqual(t, "messages after "+name, r.held(), "a")
	}
}

func TestDeletionCountsOutstandingMessagesAndWaitingLetters(t *testing.T) {
	r := rejectedLetter(t)
	r.set(queue.Settings{DeadLetter: true})
	r.proc.LettersParked(positions(r.letters[0]))
	r.get("c", 1)
	r.called(r.atts["b"].PrepareDelete(ch(1), false, false))
	wantEqual(t, "unacknowledged", r.call.Unacked, 2)
}

func TestEndedQueueRepeatsTheRequestForItsDeletion(t *testing.T) {
	r := newRig(t, queue.Options{AutoDelete: true})
	r.at(1000)
	r.consume("c", 1, origin.Consume{})
	r.called(r.atts["c"].Cancel(ch(1), ""))
	r.want("first consumer", "unused")
	wantEqual(t, "time of waking", r.proc.NextWakeTime(), 6000)
	r.at(5999)
	r.want()
	r.at(6000)
	r.want("unused")
}

func TestHeldMessageKeepsOnlyAQuorumQueueFromExpiring(t *testing.T) {
	for _, majority := range []bool{false, true} {
		r := newRig(t, queue.Options{})
		r.set(queue.Settings{Expires: limit(100), Majority: majority})
		r.fill("a")
		r.get("c", 1)
		r.want("c1 a")
		r.at(90)
		if majority {
			r.at(500)
			r.want()
		}
		due := r.now + 10
		if majority {
			due = r.now + 100 // the acknowledgement counts as a use
		}
		r.ack("c", 1, "a")
		r.at(due - 1)
		r.want()
		r.at(due)
		r.want("expires")
	}
}

func TestExpiryThatWaitsForLettersChecksAgainSoon(t *testing.T) {
	r := rejectedLetter(t)
	r.set(queue.Settings{DeadLetter: true, Expires: limit(1000)})
	r.at(1000)
	wantEqual(t, "time of waking", r.proc.NextWakeTime(), 1100)
}

func TestRepeatedHelloDoesNotEndASession(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.consume("c", 1, origin.Consume{})
	r.direct("c", &protocol.Hello{})
	r.pub("b", 1, "a")
	r.want("c1 a")
}

func TestAcknowledgementByPositionNeedsTheNodeThatHoldsTheMessage(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("a b")
	r.get("c", 1)
	r.direct("b", &protocol.Ack{Outcome: protocol.Acked, Seqs: ranges(1, 2)})
	r.wantHeld("a b")
}

func TestInvalidCreditIsIgnored(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.consume("c", 1, origin.Consume{})
	r.direct("c", &protocol.CreditGrant{Items: []protocol.ConsumerCredit{
		{Consumer: 1, Credit: protocol.Credit{Count: -1 << 40, Bytes: 1}},
		{Consumer: 1, Credit: protocol.Credit{Count: 1, Bytes: -1 << 40}},
		{Consumer: 9, Credit: protocol.Credit{Count: 1, Bytes: 1}},
	}})
	r.pub("b", 1, "a")
	r.want("c1 a")
}
