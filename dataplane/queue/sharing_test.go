package queue_test

import (
	"strings"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// fullRing returns a queue whose ring takes one message at a time, and is full. A turn is worth about one message of 1,000 bytes.
func fullRing(t *testing.T) *rig {
	r := newRig(t, queue.Options{Limits: queue.Limits{TurnBytes: 1000}})
	r.b.window = 1
	r.pub("a", 9, "-")
	return r
}

// wantOrder lets the ring take everything, and compares the first letters of the stored messages.
func (r *rig) wantOrder(want string) {
	r.t.Helper()
	for range 30 {
		r.stable()
	}
	got := ""
	for body := range strings.FieldsSeq(r.held()) {
		got += body[:1]
	}
	wantEqual(r.t, "order of the messages", got, want)
}

func sized(letter string, bytes, count int) (bodies []string) {
	for range count {
		bodies = append(bodies, strings.Repeat(letter, bytes))
	}
	return bodies
}

func TestNodesShareAFullRingByBytes(t *testing.T) {
	r := fullRing(t)
	r.pub("a", 1, sized("A", 1872, 3)...) // with their overhead, each costs two turns
	r.pub("b", 1, sized("b", 372, 8)...)  // two fit into a turn
	r.wantOrder("-AbbbbAbbbbA")
}

func TestDeadLettersAndPublishersTakeTurns(t *testing.T) {
	r := fullRing(t)
	for i, body := range sized("L", 872, 3) {
		letter := backingqueue.OriginID{Incarnation: 7, Connection: 1, Channel: uint64(i + 1)}
		r.atts["a"].PublishLetter(letter, message.Message{Body: []byte(body)}, false, false)
	}
	r.pub("b", 1, sized("b", 872, 3)...)
	r.wantOrder("-LbLbLb")
}

func TestRestoreAndPublishersTakeTurns(t *testing.T) {
	r := newRig(t, queue.Options{Limits: queue.Limits{TurnBytes: 1000}})
	restore := r.beginRestore(false)
	r.b.window = 1
	r.pub("a", 9, "-")
	r.pub("b", 1, sized("b", 872, 3)...)
	taken, err := restore.Append(1, backup(strings.Join(sized("R", 872, 3), " ")))
	r.must(err)
	wantEqual(t, "messages that the full ring takes", taken, 0)
	r.wantOrder("-bRbRbR")
}

func TestEndedRestoreAddsNothing(t *testing.T) {
	r := newRig(t, queue.Options{})
	restore := r.beginRestore(false)
	r.b.window = 1
	_, err := restore.Append(1, backup("x y"))
	r.must(err)
	r.must(restore.Rewind(false))
	r.wantOrder("")
}
