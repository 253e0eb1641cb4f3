package queue_test

import (
	"slices"
	"strconv"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/clock"
)

// byBody delays a message for as many milliseconds as its body says.
type byBody struct{}

func (byBody) Of(m *message.Message) int64 {
	n, _ := strconv.ParseInt(string(m.Body), 10, 64)
	return n
}

func (r *rig) released() (bodies []string) {
	for _, l := range r.letters {
		bodies = append(bodies, string(l.Message.Body))
	}
	r.letters = nil
	return bodies
}

// Messages that an exchange holds back leave when they are due, whatever came first, and nobody else gets them. A new master goes on with
// what its predecessor held, and repeats what may have left already.
func TestHeldBack(t *testing.T) {
	r := newRig(t, queue.Options{Delays: byBody{}})
	r.set(queue.Settings{DeadLetter: true})
	r.at(1000)
	r.pub("b", 1, "300", "100", "200", "50")
	r.stable()
	if at := r.proc.NextWakeTime(); at != 1050 {
		t.Errorf("wakes at %d", at)
	}
	r.get("c", 1)
	if r.call == nil || r.call.Get != nil {
		t.Errorf("a client got %+v", r.call)
	}
	step := func(now clock.Even, want ...string) {
		t.Helper()
		r.at(now)
		r.stable()
		if got := r.released(); !slices.Equal(got, want) {
			t.Errorf("at %d: %v, want %v", now, got, want)
		}
	}
	step(1049)
	step(1100, "50", "100")
	r.must(r.proc.LettersDone([]protocol.Position{{Epoch: 1, Seq: 4}})) // 100 is not confirmed yet
	r.stable()
	r.failover("b", len(r.b.log), true)
	r.set(queue.Settings{DeadLetter: true})
	step(1150, "100")
	r.pub("c", 1, "20")
	step(1175, "20")
	step(1300, "200", "300")
}

func TestPurgeSparesOverdueMessages(t *testing.T) {
	r := newRig(t, queue.Options{Delays: byBody{}, Limits: queue.Limits{PendingLetters: 1}})
	r.set(queue.Settings{DeadLetter: true})
	r.at(1000)
	r.pub("b", 1, "10", "500", "20", "30")
	r.stable()
	r.at(1100)
	_, err := r.atts["b"].Purge(ch(1))
	r.must(err)
	r.run()
	r.stable()
	r.wantHeld("10 20 30")
	for i := range 2 {
		r.done(i)
		r.stable()
	}
	if got := r.released(); !slices.Equal(got, []string{"10", "20", "30"}) {
		t.Errorf("released: %v", got)
	}
}
