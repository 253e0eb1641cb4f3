package queuehost

import (
	"testing"
	"time"

	"warren/dataplane/message"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/dataplane/origin"
)

// The figures of an idle queue are cached, and its messages grow older all the same.
func TestFiguresDescribeTheOldestMessage(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		for _, timestamp := range []field.Timestamp{111, 222} {
			properties, err := property.Append(nil, property.List{Present: property.Timestamp, Timestamp: timestamp})
			w.must(err)
			w.storeMessage(a, q, message.Message{Properties: properties})
		}
		for range 3 { // until nothing has changed for a whole period of measurement
			time.Sleep(2 * time.Minute)
			w.figures(q)
		}
		before := w.figures(q)
		time.Sleep(10 * time.Second)
		after := w.figures(q)
		if after.OldestAge-before.OldestAge != 10 || after.ConsumerProgress.Now.Sub(before.ConsumerProgress.Now) != 10_000 || after.HeadTimestamp != 111 {
			t.Errorf("in 10 s the age went from %d to %d, and the time from %d to %d; timestamp %d",
				before.OldestAge, after.OldestAge, before.ConsumerProgress.Now, after.ConsumerProgress.Now, after.HeadTimestamp)
		}
		a.get(q)
		if f := w.figures(q); f.HeadTimestamp != 222 {
			t.Errorf("the next message has the timestamp %d", f.HeadTimestamp)
		}
		a.get(q)
		if f := w.figures(q); f.HeadTimestamp != 0 || f.OldestAge != 0 || f.ConsumerProgress != nil {
			t.Errorf("an empty queue: %+v", f)
		}
	})
}

func TestFiguresSayWhatAConsumerHoldsAndWhyItMayBeQuiet(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		q := w.declare(a, "q")
		for _, body := range []string{"held", "ready", "ready"} {
			w.store(a, q, body)
		}
		b.consume(q, origin.Consume{Tag: "c", Prefetch: 1, Exclusive: true})
		time.Sleep(10 * time.Minute)
		f := w.figures(q)
		if f.Messages != 3 || f.MessagesReady != 2 || f.MessageBytesReady != 10 || f.MessageBytesUnacknowledged != 4 ||
			f.ExclusiveConsumerTag != "c" || f.Memory < f.MessageBytesRAM || len(f.UnackedStats) > 0 {
			t.Errorf("figures: %+v", f)
		}
		if f.ConsumerProgress.Blocked != "disk alarm" || f.ConsumerProgress.Now.Sub(f.ConsumerProgress.BlockedSince) != 3000 {
			t.Errorf("publishers are blocked by %q since %d ms", f.ConsumerProgress.Blocked, f.ConsumerProgress.Now.Sub(f.ConsumerProgress.BlockedSince))
		}
		for _, remote := range []Remote{{Caller: b.links}, {Self: a.id.Name, Host: func() *Host { return a.host }}} {
			if got, err := remote.UnackedStats(t.Context(), a.id.Name, []uint64{uint64(q), 999}); err != nil || len(got[0].UnackedStats) != 1 || got[1].Known {
				t.Errorf("holdings: %+v, %v", got, err)
			}
		}
	}, func(c *Config) {
		c.BlockReason = func(string) (string, time.Time) { return "disk alarm", time.Now().Add(-3 * time.Second) }
	})
}
