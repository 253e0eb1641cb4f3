package queue_test

import (
	"slices"
	"strings"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
)

// lose takes messages from the Backing without a removal, as the promotion of an unsynchronised mirror does.
func (r *rig) lose(seqs ...uint64) {
	for _, seq := range seqs {
		delete(r.b.Entries, seq)
	}
	r.b.Seqs = r.b.Seqs[len(seqs):]
}

func TestRegainedMessagesComeAheadOfNewerOnes(t *testing.T) {
	for _, priorities := range []int{0, 2} {
		r := newRig(t, queue.Options{Priorities: priorities})
		r.fill("a b c d e")
		r.lose(1, 2)
		r.get("c", 1)
		r.get("c", 1)
		r.want("c1 c", "c1 d")
		r.requeue("c", 1, "d")
		r.regain(2)
		r.regain(1)
		r.consume("c", 2, origin.Consume{})
		r.want("c2 a again", "c2 b again", "c2 d again", "c2 e")
	}
}

func TestLengthLimitDropsRegainedMessagesFirst(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.fill("a b c d")
	r.lose(1, 2)
	r.set(queue.Settings{MaxLength: queue.Limit{Set: true, Value: 3}})
	r.regain(1)
	r.regain(2)
	r.wantHeld("b c d")
}

func TestOperatorsLeaveRoomForMessagesThatMayReturn(t *testing.T) {
	operator := origin.Channel{Channel: 1 | protocol.ResendMark}
	for name, c := range map[string]struct {
		settings    queue.Settings
		recoverable int
		room        int
	}{
		"length":              {queue.Settings{MaxLength: limit(3)}, 2, 1},
		"length, all taken":   {queue.Settings{MaxLength: limit(3)}, 3, 0},
		"bytes":               {queue.Settings{MaxBytes: limit(1000)}, 1, 0},
		"bytes, none returns": {queue.Settings{MaxBytes: limit(1000)}, 0, 3},
		"no limit":            {queue.Settings{}, 2, 3},
		"nothing is dropped":  {queue.Settings{MaxLength: limit(3), MaxBytes: limit(1000), Overflow: queue.RejectPublish}, 2, 3},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, queue.Options{Copies: &damagedCopies{recoverable: c.recoverable}})
			r.fill(strings.Repeat("lost ", c.recoverable))
			r.promoteWithout(slices.Clone(r.b.Seqs)...)
			r.set(c.settings)
			wantEqual(t, "room for a restore", r.beginRestore(false).RoomFor(backup("a b c")), c.room)
			for range 3 {
				_, err := r.atts["b"].Publish(operator, message.Message{Body: []byte("m")})
				r.must(err)
			}
			r.run()
			wantEqual(t, "messages of an operator", r.proc.Counters().Ready, c.room)
		})
	}
}

func TestClientsTakeTheRoomOfMessagesThatMayReturn(t *testing.T) {
	r := newRig(t, queue.Options{Copies: &damagedCopies{recoverable: 2}})
	r.fill("lost lost")
	r.promoteWithout(1, 2)
	r.set(queue.Settings{MaxLength: limit(2), MaxBytes: limit(1000)})
	r.fill("a b")
	r.wantHeld("a b")
}

func TestGivenBackMessageIsRedeliveredOrExpired(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.at(1000)
	r.consume("c", 1, origin.Consume{})
	giver := origin.Channel{Channel: 1 | protocol.ResendMark | protocol.GiveBackMark}
	for _, m := range []message.Message{{Body: []byte("expired"), Expiry: 999}, {Body: []byte("alive"), Expiry: 1001}} {
		_, err := r.atts["b"].Publish(giver, m)
		r.must(err)
	}
	r.want("c1 alive again")
	r.wantHeld("alive")
	if e, _, _ := r.b.Get(2); e.Message.Expiry != 1001 || e.Message.Body == nil {
		t.Errorf("the message is %+v", e)
	}
}

func TestPurgeAppliesToMessagesThatAreBeingGivenBack(t *testing.T) {
	r := newRig(t, queue.Options{})
	r.called(r.atts["c"].Purge(ch(1)))
	r.stable()
	giver := origin.Channel{Channel: 1 | protocol.ResendMark | protocol.GiveBackMark}
	_, err := r.atts["b"].Publish(giver, message.Message{Body: []byte("old")})
	r.must(err)
	r.fill("new")
	r.wantHeld("new")
}

// recorder numbers each purge.
type recorder struct{ purges uint64 }

func (c *recorder) RecordPurge() uint64 {
	c.purges++
	return c.purges
}

func TestPurgeWaitsForItsRecord(t *testing.T) {
	r := newRig(t, queue.Options{Purges: &recorder{purges: 6}})
	r.called(r.atts["c"].Purge(ch(1)))
	r.stable()
	r.proc.PurgeRecorded(6)
	r.run()
	wantEqual(t, "answer before the purge is recorded", r.call, nil)
	r.proc.PurgeRecorded(7)
	r.run()
	wantEqual(t, "answered", r.call != nil, true)
}
