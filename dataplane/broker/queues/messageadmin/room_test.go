package messageadmin

import (
	"fmt"
	"testing"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/queue/selection"
)

// worked plays a target whose worker takes one message at a time.
type worked struct {
	each          time.Duration
	ends          []time.Time
	longestWait   time.Duration
	longestLength uint64
}

func (d *desk) withWorker(definition string, each time.Duration) *worked {
	d.meta.SetPolicy("^a$", definition)
	w := &worked{each: each}
	d.measured = func(uint64) info.Figures { return w.figures() }
	d.answer = func(_ int, b *selection.Batch) (selection.BatchResult, error) {
		for range b.Seqs {
			var wait time.Duration
			if n := len(w.ends); n > 0 {
				wait = max(0, time.Until(w.ends[n-1]))
			}
			w.ends, w.longestWait = append(w.ends, time.Now().Add(wait+w.each)), max(w.longestWait, wait)
		}
		w.longestLength = max(w.longestLength, w.figures().MessagesReady)
		return allOf(b, selection.Removed)
	}
	return w
}

func (w *worked) figures() info.Figures {
	f := info.Figures{Known: true, Consumers: 1}
	for _, end := range w.ends {
		if time.Now().Before(end) {
			f.Messages++
		}
	}
	f.MessagesUnacknowledged = min(f.Messages, 1)
	f.MessagesReady = f.Messages - f.MessagesUnacknowledged
	f.MessageStats.Counts = []uint64{info.Acked: uint64(len(w.ends)) - f.Messages}
	return f
}

func TestMoveKeepsThePaceOfWorkersThatHaveATimeToLive(t *testing.T) {
	for _, ttl := range []int64{0, 100, 2000, 60_000, 86_400_000} {
		atDesk(t, some(500), func(t *testing.T, d *desk) {
			w, began := d.withWorker(fmt.Sprintf(`{"message-ttl":%d}`, ttl), 200*time.Millisecond), time.Now()
			d.ends(d.begin(selection.TaskRequest{Destination: toA.Destination, DryRun: true}), "finished: 500 would be moved, 0 would be skipped, 0 would fail []")
			d.ends(d.begin(toA), "finished: 500 moved, 0 skipped, 0 failed []")
			if took := time.Since(began); w.longestWait.Milliseconds() > ttl || ttl > 60_000 && took > 0 {
				t.Errorf("with a message-ttl of %d, the move took %v, and a message waited for %v", ttl, took, w.longestWait)
			}
		})
	}
}

func TestMoveLeavesRoomForPublishers(t *testing.T) {
	atDesk(t, some(500), func(t *testing.T, d *desk) {
		w := d.withWorker(`{"max-length":100}`, 10*time.Millisecond)
		d.ends(d.begin(toA), "finished: 500 moved, 0 skipped, 0 failed []")
		if w.longestLength != 80 {
			t.Errorf("the queue had up to %d messages", w.longestLength)
		}
	})
}

func TestMoveGivesUpOnAWorkerThatHangs(t *testing.T) {
	for definition, want := range map[string]string{
		`{"max-length":50}`: "50 moved, 0 skipped, 0 failed []",
		`{"message-ttl":0}`: "1 moved, 0 skipped, 49 failed [{queue 'a' drops what it gets, since its message-ttl is 0, " +
			"its consumers do not keep up, and no queue gets its dead letters 49}]",
	} {
		atDesk(t, some(50), func(t *testing.T, d *desk) {
			d.withWorker(definition, time.Hour)
			d.ends(d.begin(toA), "finished: "+want)
		})
	}
}

func TestDelayQueuesShareTheRoomBehindThem(t *testing.T) {
	const causes = " [{the dead letters of queue 'b' fill queue 'dead' 6}]"
	for _, rate := range []int{0, 4} {
		atDesk(t, some(16), func(t *testing.T, d *desk) {
			d.meta.Declare("dead", brokertest.Self)
			d.meta.SetPolicy("^(a|b|dead)$", `{"max-length":10,"message-ttl":600000,"dead-letter-exchange":"","dead-letter-routing-key":"dead"}`)
			for i := range d.hits {
				d.hits[i].Death.Queue = []string{"a", "b"}[i/8]
			}
			lengths := map[uint64]uint64{}
			d.measured = func(q uint64) info.Figures {
				return info.Figures{Known: true, Messages: lengths[q], MessagesReady: lengths[q]}
			}
			d.answer = func(_ int, b *selection.Batch) (selection.BatchResult, error) {
				for _, q := range b.Targets {
					lengths[q]++
				}
				return allOf(b, selection.Removed)
			}
			back := &selection.Destination{}
			d.ends(d.begin(selection.TaskRequest{Destination: back, DryRun: true}), "finished: 10 would be moved, 0 would be skipped, 6 would fail"+causes)
			d.ends(d.begin(selection.TaskRequest{Destination: back, Rate: rate}), "finished: 10 moved, 0 skipped, 6 failed"+causes)
		})
	}
}

func TestRoomCountsMessagesThatMayReturn(t *testing.T) {
	const keeps = "queue '%s' keeps room for 7 lost messages that may return when its copies are synchronised"
	for name, c := range map[string]struct {
		target, deadLetterQueue string
		room                    int64
		reason                  string
	}{
		"length": {`{"max-length":10}`, "", 3, fmt.Sprintf(keeps, "a")},
		"bytes":  {`{"max-length-bytes":1000}`, "", 0, fmt.Sprintf(keeps, "a")},
		"dead letter queue": {
			`{"message-ttl":1000,"dead-letter-exchange":"","dead-letter-routing-key":"b"}`, `{"max-length":10}`, 3,
			"the dead letters of queue 'a' fill queue 'b', and " + fmt.Sprintf(keeps, "b"),
		},
	} {
		t.Run(name, func(t *testing.T) {
			atDesk(t, some(5), func(t *testing.T, d *desk) {
				d.meta.SetPolicy("^a$", c.target)
				limited, _ := d.queue("/", "a")
				if c.deadLetterQueue != "" {
					d.meta.SetPolicy("^b$", c.deadLetterQueue)
					limited, _ = d.queue("/", "b")
				}
				d.measured = func(q uint64) info.Figures {
					if q == limited.ID {
						return info.Figures{Known: true, RoomReserved: 7}
					}
					return info.Figures{Known: true}
				}
				d.ends(d.begin(selection.TaskRequest{Destination: toA.Destination, DryRun: true}),
					fmt.Sprintf("finished: %d would be moved, 0 would be skipped, %d would fail [{%s %[2]d}]", c.room, 5-c.room, c.reason))
			})
		})
	}
}

func TestRefusedMoveNamesTheMessagesThatMayReturn(t *testing.T) {
	atDesk(t, some(1), func(t *testing.T, d *desk) {
		d.meta.SetPolicy("^a$", `{"max-length":7}`)
		d.figures.RoomReserved = 7
		d.answer = func(_ int, b *selection.Batch) (selection.BatchResult, error) { return allOf(b, selection.Refused) }
		d.ends(d.begin(toA), "finished: 0 moved, 0 skipped, 1 failed "+
			"[{queue 'a' keeps room for 7 lost messages that may return when its copies are synchronised 1}]")
	})
}
