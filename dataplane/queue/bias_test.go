package queue_test

import (
	"strconv"
	"testing"

	"warren/dataplane/origin"
	"warren/dataplane/queue"
)

// flood drives a queue with a publisher and a consumer of prefetch 1.
type flood struct {
	*rig
	sent, acked int
}

// period publishes as many of the messages as the queue takes, acknowledges some, lets 100 ms pass, and returns how many were taken.
func (f *flood) period(publishes, acks int) (taken int) {
	before := len(f.b.Seqs) + f.acked
	for range publishes {
		if f.atts["b"].Blocked() {
			break
		}
		f.pub("b", 1, strconv.Itoa(f.sent))
		f.sent++
		f.stable()
	}
	for range acks {
		f.ack("c", 1, strconv.Itoa(f.acked))
		f.acked++
	}
	taken = len(f.b.Seqs) + f.acked - before
	f.at(f.now + 100)
	f.stable()
	return taken
}

func newFlood(t *testing.T) *flood {
	f := &flood{rig: newRig(t, queue.Options{})}
	f.at(1000)
	f.consume("c", 1, origin.Consume{Tag: "t", Prefetch: 1})
	return f
}

func TestFloodIsPaced(t *testing.T) {
	for name, periods := range map[string][]struct{ publishes, acks, taken int }{
		"pacing helps":             {{900, 60, 900}, {50, 100, 0}, {50, 100, 8}, {200, 100, 128}, {50, 0, 50}},
		"pacing does not help":     {{400, 60, 400}, {50, 60, 0}, {100, 60, 100}, {100, 60, 100}},
		"the consumer stops":       {{400, 60, 400}, {50, 0, 0}, {50, 0, 50}},
		"the consumer is slow":     {{400, 20, 400}, {400, 20, 400}},
		"the consumer catches up":  {{100, 60, 100}, {50, 40, 8}},
		"the publisher is no load": {{100, 95, 100}, {100, 95, 100}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFlood(t)
			for i, p := range periods {
				if got := f.period(p.publishes, p.acks); got != p.taken {
					t.Fatalf("period %d: %d publishes were taken, want %d", i, got, p.taken)
				}
			}
		})
	}
}

// After a poor period, pacing is tried again at once if it has helped twice before. Otherwise it rests.
func TestPacingOutlastsPoorPeriodsIfItHasHelped(t *testing.T) {
	for helped := range 3 {
		f := newFlood(t)
		f.period(900, 60)
		for range helped {
			f.period(0, 100)
		}
		tries := 0
		for f.proc.NextWakeTime() != 0 { // only a paced queue asks to be woken
			tries++
			f.period(0, 60)
			f.period(100, 60)
		}
		if tries != helped/2+1 {
			t.Errorf("after %d helpful periods, pacing fails %d times before it rests", helped, tries)
		}
	}
}

func TestPacedQueueAsksToBeWoken(t *testing.T) {
	f := newFlood(t)
	f.period(400, 60)
	if at := f.proc.NextWakeTime(); at != f.now+100 {
		t.Errorf("it wakes at %d, want %d", at, f.now+100)
	}
}
