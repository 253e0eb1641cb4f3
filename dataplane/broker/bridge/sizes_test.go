package bridge

import (
	"errors"
	"slices"
	"testing"

	"warren/dataplane/amqp"
	bt "warren/dataplane/broker/bridge/bridgetest"
	"warren/metadata/parameter"
)

// withLargeMessages gives a move a window of 1 MiB, and a source with 20 messages of 400 KiB. The destination confirms nothing yet.
func withLargeMessages(t *testing.T, test func(t *testing.T, m *move, budget *amqp.Budget)) {
	withMove(t, nil, func(t *testing.T, m *move) {
		budget := &amqp.Budget{Limit: func() int64 { return 4 << 20 }}
		c, err := Dialer{Local: bt.Local(m.from), Budget: budget}.Dial(t.Context(), parameter.URI{Local: true}, "/", "")
		bt.Check(t, err)
		t.Cleanup(c.Close)
		m.Source, err = c.Channel()
		bt.Check(t, err)
		for i := range 20 {
			m.from.Send(amqp.Content{RoutingKey: "q", Body: slices.Repeat([]byte{'a' + byte(i)}, 400<<10)})
		}
		m.Window = 1000
		m.to.Queues.Hold(m.to.ID("q"))
		test(t, m, budget)
	})
}

func initials(b *bt.Broker) (letters string) {
	for _, body := range b.Queues.Bodies(b.ID("q")) {
		letters += body[:1]
	}
	return letters
}

// What does not fit is neither kept nor acknowledged. The source may answer the cancel before it has sent all that the
// prefetch allows, and then nothing overflows, so the scene is repeated until something has.
func TestOverflowGoesBackToTheSource(t *testing.T) {
	for range 100 {
		if overflows(t) || t.Failed() {
			return
		}
	}
	t.Error("no run has overflowed")
}

func overflows(t *testing.T) (overflowed bool) {
	withLargeMessages(t, func(t *testing.T, m *move, budget *amqp.Budget) {
		pause := make(chan struct{})
		m.Pause = pause
		m.start("")
		bt.Settle()
		if held := budget.Held(); held > 1<<20 {
			t.Errorf("%d bytes are held", held)
		}
		close(pause)
		bt.Settle()
		if held := budget.Held(); held > 2<<20 {
			t.Errorf("%d bytes are held after the cancel", held)
		}
		m.to.Queues.Release(m.to.ID("q"))
		err := <-m.ended
		if overflowed = errors.Is(err, errOverflow); err != nil && !overflowed {
			t.Errorf("the run ended with %v", err)
		}
		bt.Settle()
		moved, left := initials(m.to), initials(m.from)
		if moved+left != "abcdefghijklmnopqrst" || len(moved) > 5 || overflowed && len(moved) < 5 || budget.Held() != 0 {
			t.Errorf("moved %s, left %s; %d bytes are held", moved, left, budget.Held())
		}
	})
	return overflowed
}

// A job that knows its messages to be large asks for no more than fit, and for more when they have become small.
func TestPrefetchFollowsTheSizes(t *testing.T) {
	withLargeMessages(t, func(t *testing.T, m *move, _ *amqp.Budget) {
		m.Sizes = &Sizes{mean: 400 << 10}
		m.start("")
		bt.Settle()
		if q, err := m.from.Outbound().QueueDeclare(amqp.QueueDeclare{Name: "q", Passive: true}); err != nil || q.Messages != 18 {
			t.Errorf("%d messages are ready, want 18 (%v)", q.Messages, err)
		}
		m.to.Queues.Release(m.to.ID("q"))
		m.from.Publish("", "q", string(slices.Repeat([]byte{'x'}, 100)))
		m.to.Queues.Hold(m.to.ID("q"))
		m.from.Publish("", "q", "0123456789")
		if got := m.to.Queues.Len(m.to.ID("q")); got != 130 {
			t.Errorf("the destination has been given %d messages, want 130", got)
		}
		m.to.Queues.Release(m.to.ID("q"))
	})
}
