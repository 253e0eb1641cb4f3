package bridge

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"testing"

	"warren/dataplane/base/memory"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
)

// withLargeMessages gives a move a window of 1 MiB, and a source with 20 messages of 400 KiB. The destination confirms nothing yet.
func withLargeMessages(t *testing.T, test func(t *testing.T, m *move, budget *amqpclient.Budget)) {
	withMove(t, nil, func(t *testing.T, m *move) {
		budget := &amqpclient.Budget{Pool: memory.NewPool(4 << 20)}
		c, err := Dialer{Local: throughBuffer(t, m.from), Budget: budget}.Dial(t.Context(), parameter.URI{IsLocal: true}, "/", "")
		must.Succeed(t, err)
		t.Cleanup(c.Close)
		m.Source, err = c.Channel()
		must.Succeed(t, err)
		for i := range 20 {
			m.from.Send(amqpclient.Content{RoutingKey: "q", Body: slices.Repeat([]byte{'a' + byte(i)}, 400<<10)})
		}
		m.Window = 1000
		m.to.Queues.Hold(m.to.ID("q"))
		test(t, m, budget)
	})
}

// throughBuffer is bt.Local with room on the way for all that the broker sends, as a large socket buffer has. Without it,
// a cancel may reach the broker before some deliveries have left.
func throughBuffer(t *testing.T, b *bt.Broker) func(context.Context, string, string) (net.Conn, error) {
	var relays sync.WaitGroup
	t.Cleanup(relays.Wait)
	return func(ctx context.Context, user, password string) (net.Conn, error) {
		broker, err := bt.Local(b)(ctx, user, password)
		if err != nil {
			return nil, err
		}
		near, far := net.Pipe()
		chunks := make(chan []byte, 1<<16)
		relays.Go(func() {
			defer broker.Close()
			_, _ = io.Copy(broker, far)
		})
		relays.Go(func() {
			defer close(chunks)
			for buffer := make([]byte, 64<<10); ; {
				n, err := broker.Read(buffer)
				if err != nil {
					return
				}
				chunks <- slices.Clone(buffer[:n])
			}
		})
		relays.Go(func() {
			defer far.Close()
			for chunk := range chunks {
				_, _ = far.Write(chunk) // the rest is dropped once the client has closed
			}
		})
		return near, nil
	}
}

func initials(b *bt.Broker) (letters string) {
	for _, body := range b.Queues.Bodies(b.ID("q")) {
		letters += body[:1]
	}
	return letters
}

// The source's answer to a cancel comes behind what it has sent. What does not fit is neither kept nor acknowledged.
func TestOverflowGoesBackToTheSource(t *testing.T) {
	withLargeMessages(t, func(t *testing.T, m *move, budget *amqpclient.Budget) {
		pause := make(chan struct{})
		m.Pause = pause
		m.start("")
		bt.Settle()
		if held := budget.Used(); held > 1<<20 {
			t.Errorf("%d bytes are held", held)
		}
		close(pause)
		bt.Settle()
		if held := budget.Used(); held > 2<<20 {
			t.Errorf("%d bytes are held after the cancel", held)
		}
		m.to.Queues.Release(m.to.ID("q"))
		if err := <-m.ended; !errors.Is(err, errOverflow) {
			t.Errorf("the run ended with %v", err)
		}
		bt.Settle()
		if got := initials(m.to) + "|" + initials(m.from); got != "abcde|fghijklmnopqrst" || budget.Used() != 0 {
			t.Errorf("moved|left: %s; %d bytes are held", got, budget.Used())
		}
	})
}

// A job that knows its messages to be large asks for no more than fit, and for more when they have become small.
func TestPrefetchFollowsTheSizes(t *testing.T) {
	withLargeMessages(t, func(t *testing.T, m *move, _ *amqpclient.Budget) {
		m.Sizes = &SizeEstimator{mean: 400 << 10}
		m.start("")
		bt.Settle()
		if q, err := m.from.Outbound().QueueDeclare(door.QueueDeclare{Name: "q", Passive: true}); err != nil || q.Messages != 18 {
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
