package queue_test

import (
	"errors"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

func TestHelloOfAnotherTermOrOfANodeThatIsDownGetsNoAnswer(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.must(r.proc.Handle(nid("b"), &protocol.Hello{Header: protocol.Header{Epoch: r.epoch + 1, Session: 9}}))
	r.must(r.proc.Handle(nid("down"), &protocol.Hello{Header: protocol.Header{Epoch: r.epoch, Session: 9}}))
	outs, _, err := r.proc.Flush(true, held)
	r.must(err)
	wantEqual(t, "outputs", outs, nil)
}

func TestMessagesThatTheProtocolExcludesAreCountedAndHarmNothing(t *testing.T) {
	for name, m := range map[string]protocol.Message{
		"a gap among acknowledgements": &protocol.Ack{Number: 2, Outcome: protocol.Acked, Seqs: ranges(1, 1)},
		"a gap among publishes":        &protocol.Publish{Items: []protocol.PublishItem{{Ref: 1, Number: 3}}},
		"an origin without a number":   &protocol.Attach{Origins: []protocol.AttachOrigin{{Ref: 1}}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, queue.Options{})
			r.fill("a")
			r.slow("b")
			r.get("b", 1)
			*m.Head() = *r.underWay["b"][0].Head() // of the present session
			r.arrive("b")
			r.must(r.proc.Handle(nid("b"), m))
			r.fill("b")
			r.wantHeld("a b")
			wantEqual(t, "defects", r.proc.Defects(), 1)
		})
	}
}

var errUnreadable = errors.New("the disk cannot be read")

// unreadable is a Backing whose messages cannot be read.
type unreadable struct{ *fake }

func (unreadable) Get(uint64) (backingqueue.Entry, bool, error) {
	return backingqueue.Entry{}, false, errUnreadable
}

func TestUnreadableMessageEndsTheTermAndIsKept(t *testing.T) {
	for name, opt := range map[string]queue.Options{
		"plain": {}, "priorities": {Priorities: 3}, "table": {Keys: spelled{}}, "delays": {Delays: byBody{}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, opt)
			r.send("b", 1, message.Message{Body: body("put a 1")})
			r.must(r.proc.SetNodes(nil))
			r.must(r.proc.Promote(unreadable{r.b}, 2, false))
			outs, _, err := r.proc.Flush(true, held)
			if !errors.Is(err, errUnreadable) || len(outs) > 0 || r.proc.IsActingMaster() || r.proc.CanLend() || r.proc.ConsumerProgress() != nil {
				t.Errorf("the Flush gave %d outputs and the error %v; the master acts: %t", len(outs), err, r.proc.IsActingMaster())
			}
			r.wantHeld("put a 1")
		})
	}
}
