package deadletter

import (
	"fmt"
	"log/slog"
	"maps"
	"testing"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// topology routes messages with a real table, and lets each one expire in every queue that has a time to live.
type topology struct {
	*fakeTargets
	t       *testing.T
	meta    *brokertest.Metadata
	table   *routing.Table
	now     time.Time
	waiting []queued
	got     map[string]int // messages, by queue
	total   int
}

// queued is a message in a queue.
type queued struct {
	queue  *state.Queue
	letter queue.Letter
}

func newTopology(t *testing.T) *topology {
	w := &topology{t: t, meta: brokertest.NewMetadata(t), table: routing.New(slog.New(slog.DiscardHandler)), now: time.Unix(1e9, 5e8), got: map[string]int{}}
	w.table.Now = func() clock.Even { return clock.Exact(w.now).Even }
	w.meta.View(w.table.Reload)
	w.meta.Follow(func(_ uint64, changes []state.Change) {
		for _, c := range changes {
			w.table.Apply(c)
		}
	})
	return w
}

func (w *topology) Route(vhost string, m *message.Message, s *exchange.Scratch, each func(*state.Queue)) error {
	return w.table.Route(vhost, m, s, each)
}

func (w *topology) BindingTimes(vhost, queue string) routing.BindingTimes {
	return w.table.BindingTimes(vhost, queue)
}

func (w *topology) Publish(target backingqueue.ID, _ backingqueue.OriginID, m message.Message, _, _ bool) {
	q := w.meta.Queue(uint64(target))
	w.got[q.Name]++
	w.total++
	if declare.SettingsFromRecord(q).TTL.Set {
		at := protocol.Position{Epoch: 1, Seq: uint64(w.total)}
		w.waiting = append(w.waiting, queued{q, queue.Letter{Position: at, Reason: queue.ReasonExpired, Message: m, Arrived: w.table.Now()}})
	}
}

func (w *topology) exchange(name, kind string) {
	w.meta.Must(&state.DeclareExchange{Vhost: "/", Name: name, Type: kind})
}

// queue declares a queue under a policy of its own, if definition is not empty, and binds it.
func (w *topology) queue(name, definition string, exchanges ...string) {
	w.now = w.now.Add(time.Millisecond)
	if definition != "" {
		w.meta.SetPolicy("^"+name+"$", definition)
	}
	w.meta.Declare(name, brokertest.Self)
	for _, x := range exchanges {
		w.bind(x, state.KindQueue, name)
	}
}

func (w *topology) bind(source string, kind state.Kind, destination string) {
	binding, err := declare.Binding("/", door.Binding{Source: source, Destination: destination, RoutingKey: "#"}, kind)
	if err != nil {
		w.t.Fatal(err)
	}
	w.meta.Must(&state.Bind{Binding: binding})
}

// loop declares queues that are bound to one exchange, and whose messages expire into another one.
func (w *topology) loop(prefix string, queues int, from, to string) {
	for i := range queues {
		w.queue(fmt.Sprint(prefix, i), expiresInto(to), from)
	}
}

func expiresInto(exchange string) string {
	return fmt.Sprintf(`{"message-ttl":5000,"dead-letter-exchange":%q}`, exchange)
}

func (w *topology) publish(x, key string) {
	m := message.Message{Exchange: x, RoutingKey: key, Properties: []byte{0, 0}}
	var targets []*state.Queue
	if err := w.Route("/", &m, new(exchange.Scratch), func(q *state.Queue) { targets = append(targets, q) }); err != nil {
		w.t.Fatal(err)
	}
	for _, q := range targets {
		w.Publish(backingqueue.ID(q.ID), backingqueue.OriginID{}, m, false, false)
	}
	w.now = w.now.Add(2 * time.Second)
}

// expireOnce ends the messages that are in the queues now.
func (w *topology) expireOnce() {
	w.now = w.now.Add(5 * time.Second)
	due := w.waiting
	w.waiting = nil
	for _, s := range due {
		o := NewOutbox(backingqueue.ID(s.queue.ID), w, w, nil, slog.New(slog.DiscardHandler))
		o.Send(s.queue, declare.SettingsFromRecord(s.queue).DeadLetters, &s.letter, clock.Exact(w.now))
	}
}

// expireAll goes on until no message is left.
func (w *topology) expireAll() {
	for len(w.waiting) > 0 {
		if w.total > 20_000 {
			w.t.Fatalf("one message has become %d", w.total)
		}
		w.expireOnce()
	}
}

// expect runs expireAll, and compares how many messages some queues have got.
func (w *topology) expect(want map[string]int) {
	w.t.Helper()
	w.expireAll()
	got := maps.Clone(w.got)
	maps.DeleteFunc(got, func(name string, _ int) bool { return want[name] == 0 })
	if !maps.Equal(got, want) {
		w.t.Errorf("the queues got %v, want %v", w.got, want)
	}
}

func TestLoopDoesNotMultiply(t *testing.T) {
	for _, kind := range []string{"fanout", "topic", "headers"} {
		for _, queues := range []int{3, 6, 40} {
			w := newTopology(t)
			w.exchange("x", kind)
			w.loop("q", queues, "x", "x")
			w.queue("sink", "", "x")
			w.publish("x", "k")
			w.expect(map[string]int{"q0": 1, "q2": 1, "sink": 1 + queues})
		}
	}
}

func TestLoopWithOwnKeysDoesNotMultiply(t *testing.T) {
	w := newTopology(t)
	for i := range 8 {
		w.queue(fmt.Sprint("q", i), fmt.Sprintf(`{"message-ttl":5000,"dead-letter-exchange":"amq.topic","dead-letter-routing-key":"k%d"}`, i), "amq.topic")
	}
	w.publish("amq.topic", "k")
	w.expect(map[string]int{"q0": 1, "q7": 1})
}

func TestLoopWithOwnExchangesDoesNotMultiply(t *testing.T) {
	w := newTopology(t)
	var exchanges []string
	for i := range 8 {
		exchanges = append(exchanges, fmt.Sprint("x", i))
		w.exchange(exchanges[i], "fanout")
	}
	for i, x := range exchanges {
		w.queue(fmt.Sprint("q", i), expiresInto(x), exchanges...)
	}
	w.publish("", "q0")
	w.expect(map[string]int{"q0": 1, "q1": 1, "q7": 1})
}

// Each queue of the second stage gets one letter from each of the first, as it would without the way back.
func TestLoopOfTwoStagesEndsAfterOneRound(t *testing.T) {
	w := newTopology(t)
	w.loop("a", 5, "amq.fanout", "amq.topic")
	w.loop("b", 5, "amq.topic", "amq.fanout")
	w.publish("amq.fanout", "k")
	w.expect(map[string]int{"a0": 1, "a4": 1, "b0": 5, "b4": 5})
}

func TestQueuesThatHaveNotHadTheMessageGetItsLetter(t *testing.T) {
	t.Run("the message was published to one queue", func(t *testing.T) {
		w := newTopology(t)
		w.loop("q", 6, "amq.fanout", "amq.fanout")
		w.publish("", "q0")
		w.expect(map[string]int{"q0": 1, "q1": 1, "q5": 1})
	})
	t.Run("they were bound later", func(t *testing.T) {
		w := newTopology(t)
		w.loop("q", 1, "amq.fanout", "amq.fanout")
		w.publish("amq.fanout", "k")
		w.loop("late", 40, "amq.fanout", "amq.fanout")
		w.expect(map[string]int{"q0": 1, "late0": 1, "late39": 1})
	})
	t.Run("their exchange was bound later", func(t *testing.T) {
		w := newTopology(t)
		w.loop("q", 1, "amq.fanout", "amq.fanout")
		w.loop("late", 4, "amq.topic", "amq.fanout")
		w.publish("amq.fanout", "k")
		w.bind("amq.fanout", state.KindExchange, "amq.topic")
		w.expect(map[string]int{"q0": 1, "late0": 1, "late3": 1})
	})
	t.Run("they were bound to an earlier stage later", func(t *testing.T) {
		w := newTopology(t)
		w.loop("a", 1, "amq.fanout", "amq.topic")
		w.loop("b", 1, "amq.topic", "amq.fanout")
		w.publish("amq.fanout", "k")
		w.loop("late", 3, "amq.fanout", "amq.topic")
		w.expect(map[string]int{"a0": 1, "b0": 1, "late0": 1, "late2": 1})
	})
}

func TestQueuesOutsideALoopGetEveryLetter(t *testing.T) {
	w := newTopology(t)
	w.loop("q", 3, "amq.fanout", "amq.fanout")
	w.loop("archived", 2, "amq.fanout", "amq.topic")
	w.queue("archive", "", "amq.topic")
	for _, name := range []string{"rejects0", "rejects1"} {
		w.queue(name, `{"dead-letter-exchange":"amq.fanout"}`, "amq.fanout")
	}
	w.publish("amq.fanout", "k")
	w.expect(map[string]int{"q0": 1, "archived0": 4, "archived1": 4, "archive": 8, "rejects0": 4, "rejects1": 4})
}

func TestTwoQueuesGetEachOthersLetters(t *testing.T) {
	w := newTopology(t)
	w.loop("q", 2, "amq.fanout", "amq.fanout")
	w.publish("amq.fanout", "k")
	w.expect(map[string]int{"q0": 2, "q1": 2})
}

func TestRejectedMessageReachesTheWholeLoop(t *testing.T) {
	w := newTopology(t)
	w.loop("q", 4, "amq.fanout", "amq.fanout")
	w.publish("amq.fanout", "k")
	w.waiting[0].letter.Reason = queue.ReasonRejected
	w.expect(map[string]int{"q0": 2, "q1": 2, "q3": 2})
}

// The random exchange keeps the earlier routes from being retraced.
func TestWaysThroughALoopAreBounded(t *testing.T) {
	w := newTopology(t)
	w.exchange("random", exchange.Random)
	w.bind("amq.fanout", state.KindExchange, "random")
	w.loop("q", 12, "amq.fanout", "amq.fanout")
	w.publish("amq.fanout", "k")
	w.expect(map[string]int{"q0": 1 + 11, "q11": 1 + 11})
}
