package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// inspectInstants corrects all clocks after a history that has set some.
func (s *stage) inspectInstants() {
	if len(s.c.net.clocks.offsets) == 0 {
		return
	}
	s.awaitWhole()
	s.c.setClocks(0, s.c.Nodes...)
	time.Sleep(2 * clockNotice)
	oneOf(s.rng, s.c.Nodes...).tellsRealTime()
}

// isAbout allows for whole seconds, and for the least step of the calendar.
func isAbout(t testing.TB, what string, got, want time.Time) {
	t.Helper()
	if got.Sub(want).Abs() > 1500*time.Millisecond {
		t.Errorf("%s is %v, want %v", what, got, want)
	}
}

// readFrom counts the messages of a stream from a value of x-stream-offset on.
func (n *Node) readFrom(stream string, start any) (messages int) {
	n.withChannel(func(ch *rabbit.Channel) error {
		must(n.c.t, ch.Qos(100, 0, false))
		in, err := ch.Consume(stream, "", false, false, false, false, rabbit.Table{"x-stream-offset": start})
		must(n.c.t, err)
		for {
			select {
			case _, open := <-in:
				if !open {
					return rabbit.ErrClosed
				}
				messages++
			case <-time.After(2 * time.Second):
				return nil
			}
		}
	})
	return messages
}

// publishAround publishes one message before the instant that it returns, and two after it.
func publishAround(t testing.TB, ch *rabbit.Channel, stream string) time.Time {
	publishSized(t, ch, stream, 0, 1, 10)
	time.Sleep(2 * time.Second)
	between := time.Now()
	time.Sleep(time.Second)
	publishSized(t, ch, stream, 1, 3, 10)
	return between
}

// tellsRealTime checks an instant that a node takes in, and one that it gives out.
func (n *Node) tellsRealTime() {
	t := n.c.t
	n.withChannel(func(ch *rabbit.Channel) error {
		must(t, ch.Confirm(false))
		dying := lettersTo("dead")
		dying["x-message-ttl"] = 0
		declareQueue(t, ch, "dead", nil)
		declareQueue(t, ch, "dying", dying)
		declareQueue(t, ch, "dated", rabbit.Table{"x-queue-type": "stream"})
		publishSized(t, ch, "dying", 0, 1, 10)
		died := time.Now()
		if got := n.readFrom("dated", publishAround(t, ch, "dated")); got != 2 {
			t.Errorf("%s gives a reader from a timestamp %d messages, want 2", n.Name(), got)
		}
		letter, _, err := ch.Get("dead", true)
		must(t, err)
		at, _ := deathOf(&letter)
		isAbout(t, "the time in x-death", at, died)
		for _, q := range []string{"dying", "dead", "dated"} {
			_, err := ch.QueueDelete(q, false, false, false)
			must(t, err)
		}
		return nil
	})
}
