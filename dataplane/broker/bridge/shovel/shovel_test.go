package shovel

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/brokertest"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

const (
	uris       = `"src-uri":"amqp://old@","dest-uri":"amqp://"`
	queues     = uris + `,"src-queue":"q","dest-queue":"q"`
	retryDelay = parameter.DefaultReconnectDelay
)

// site runs a shovel between two brokers. The old one has the messages a to e in a queue q that drops what it gets back twice.
type site struct {
	t         *testing.T
	old, here *bt.Broker
	jobs      *bridge.Runner
	network   bridge.Network
	cluster   string // "": here
	record    state.Parameter
	removed   atomic.Bool
	present   atomic.Pointer[state.Parameter]
}

func withSite(t *testing.T, test func(*testing.T, *site)) {
	brokertest.Run(t, func(t *testing.T) {
		s := &site{t: t, old: bt.New(t, "old"), here: bt.New(t, "here"), jobs: bridge.NewRunner(slog.New(slog.DiscardHandler))}
		s.old.Declare("q", bt.Limited(1))
		s.old.Publish("", "q", "abcde")
		defer s.jobs.Close()
		test(t, s)
		s.jobs.Close()
		bt.Settle()
		if len(s.old.Connections())+len(s.here.Connections()) > 0 {
			t.Error("connections are left open")
		}
	})
}

func (s *site) start(settings string) {
	s.record.Name, s.record.Vhost, s.record.Value = "s", "/", "{"+settings+"}"
	record := s.record
	s.present.Store(&record)
	cfg := Config{
		Dialer: bridge.Dialer{Local: bt.Local(s.here, s.old), Network: s.network}, TakeoverDelay: time.Minute, Cluster: cmp.Or(s.cluster, "here"), View: s.old.Meta.View,
		RecordProgress: func(context.Context, *state.NoteProgress) error { return nil },
		Find:           func(string, string) *state.Parameter { return s.present.Load() },
		Remove:         func(context.Context, *state.Parameter) error { s.removed.Store(true); return nil },
	}
	s.jobs.Set([]bridge.Job{cfg.Job(&record)})
	bt.Settle()
}

func (s *site) is(state, reason string) {
	s.t.Helper()
	got := s.jobs.Statuses(parameter.ComponentShovel)[0]
	if got.State != state || reason == "" && got.Reason != "" || s.removed.Load() != (reason == "done") {
		s.t.Fatalf("%s (%s), removed: %t; want %s (%s)", got.State, got.Reason, s.removed.Load(), state, reason)
	}
	bt.Says(s.t, got.Reason, reason)
}

func (s *site) hold(old, here string) {
	s.t.Helper()
	s.old.Holds("q", old)
	s.here.Holds("q", here)
}

func TestAckModes(t *testing.T) {
	for mode, kept := range map[string]string{"": "abcde", "on-confirm": "abcde", "on-publish": "", "no-ack": ""} {
		withSite(t, func(t *testing.T, s *site) {
			s.here.Declare("q", nil)
			s.here.Queues.Hold(s.here.ID("q"))
			s.start(queues + `,"src-prefetch-count":2,"ack-mode":"` + mode + `"`)
			s.old.Holds("q", kept)
			s.here.Queues.Release(s.here.ID("q"))
			bt.Settle()
			s.hold("", "abcde")
		})
	}
}

func TestDeleteAfter(t *testing.T) {
	for after, n := range map[string]int{"0": 0, "2": 2, `"queue-length"`: 5} {
		withSite(t, func(t *testing.T, s *site) {
			s.start(queues + `,"src-delete-after":` + after)
			s.old.Publish("", "q", "f")
			s.is(bridge.Terminated, "done")
			s.hold("abcdef"[n:], "abcdef"[:n])
		})
	}
}

func TestFullQueueDoesNotUseUpTheDeliveryLimit(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.start(queues + `,"dest-queue-args":{"x-max-length":3,"x-overflow":"reject-publish"}`)
		bt.Pass(30 * retryDelay)
		s.hold("de", "abc")
		s.is(bridge.Blocked, "its queue is full")
		s.here.Delete("q") // the shovel declares it again
		bt.Pass(2 * retryDelay)
		s.hold("", "de")
		s.is(bridge.Running, "")
	})
}

func TestMissingExchangeDoesNotUseUpTheDeliveryLimit(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.start(uris + `,"src-queue":"q","dest-exchange":"x"`)
		bt.Pass(30 * retryDelay)
		s.old.Holds("q", "abcde")
		s.is(bridge.Blocked, "no exchange 'x'")
	})
}

// The count goes on over the attempts, and nothing is taken from the source while the destination is away.
func TestReconnects(t *testing.T) {
	for _, end := range []string{"source", "destination"} {
		withSite(t, func(t *testing.T, s *site) {
			s.start(queues + `,"src-delete-after":7`)
			b := map[string]*bt.Broker{"source": s.old, "destination": s.here}[end]
			b.Away.Store(true)
			b.Disconnect()
			s.is(bridge.Terminated, "thrown out")
			s.old.Publish("", "q", "fgh")
			bt.Pass(5 * retryDelay)
			s.is(bridge.Terminated, end+": connect to")
			b.Away.Store(false)
			bt.Pass(retryDelay)
			s.is(bridge.Terminated, "done")
			s.hold("h", "abcdefg")
		})
	}
}

func TestEachEndFindsItsLivingAddress(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.start(`"src-uri":["amqp://dead@","amqp://old@"],"dest-uri":["amqp://","amqp://dead@"],"src-queue":"q","dest-queue":"q"`)
		bt.Pass(4 * retryDelay)
		s.is(bridge.Running, "")
	})
}

// A node that takes a shovel over waits for the one before it. What that one holds is not in the queue's length, and is moved all the same.
func TestTakeOver(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.old.Delete("q")
		s.old.Declare("q", bt.Limited(1))
		s.old.Publish("", "q", "abcde")
		ch, before := s.old.Channel()
		_, _, err := ch.Get("q", false)
		must.Succeed(t, err)
		s.here.Declare("q", nil)
		s.here.Queues.Hold(s.here.ID("q"))
		s.record = state.Parameter{Version: 1, Term: 2, PreviousRunnerMayRun: true}
		s.start(queues + `,"src-delete-after":"queue-length"`)
		s.is(bridge.Starting, "")
		bt.Pass(time.Minute)
		s.is(bridge.Running, "")
		must.Succeed(t, before.Close())
		bt.Settle()
		s.here.Queues.Release(s.here.ID("q"))
		bt.Settle()
		s.is(bridge.Terminated, "done")
		s.hold("", "bcdea")
	})
}

func TestFromAnExchange(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.start(uris + `,"src-exchange":"amq.topic","src-exchange-key":"eu.*","dest-queue":"q"`)
		s.old.Publish("amq.topic", "us.new", "x")
		s.old.Publish("amq.topic", "eu.new", "yz")
		s.here.Holds("q", "yz")
	})
}

const fromTopic = uris + `,"src-exchange":"amq.topic","dest-queue":"q","src-exchange-key":`

// What waits for a shovel from an exchange outlasts its node and an edit, and goes when the shovel is cleared.
func TestBufferOutlastsTheShovelsNode(t *testing.T) {
	const buffer = "shovel: s -> (local):/"
	withSite(t, func(t *testing.T, s *site) {
		s.here.Declare("q", bt.Full(1))
		s.start(fromTopic + `"eu"`)
		s.old.Publish("amq.topic", "eu", "ab")
		s.jobs.Set(nil)
		bt.Settle()
		s.old.Publish("amq.topic", "eu", "c")
		s.start(fromTopic + `"eu"`)
		s.record.Version++
		s.start(fromTopic + `"us"`)
		s.old.Publish("amq.topic", "eu", "x")
		s.old.Publish("amq.topic", "us", "d")
		for _, want := range []string{"a", "b", "c", "d"} {
			bt.Says(t, string(s.here.Get("q").Body), want)
			bt.Pass(retryDelay)
		}
		s.old.Holds(buffer, "")
		s.old.Away.Store(true)
		s.present.Store(nil)
		s.jobs.Set(nil)
		bt.Pass(time.Minute)
		if s.old.ID(buffer) == 0 {
			t.Fatalf("there is no queue %q", buffer)
		}
		s.old.Away.Store(false)
		bt.Pass(2 * time.Minute)
		if s.old.ID(buffer) != 0 {
			t.Error("the queue of a cleared shovel stays")
		}
	})
}

func TestStaticShovel(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		settings, err := parameter.ParseShovel("{" + uris + `,"src-queue":"","src-predeclared":true,"dest-exchange":"in"}`)
		must.Succeed(t, err)
		settings.Source.Declarations = []parameter.Declaration{
			{Method: "queue.declare", Exclusive: true}, {Method: "queue.bind", Source: "amq.direct", Key: "k"},
		}
		settings.Destination.Declarations = []parameter.Declaration{
			{Method: "exchange.declare", Name: "in", Type: "fanout"}, {Method: "exchange.bind", Source: "in", Name: "amq.fanout"},
			{Method: "queue.declare", Name: "q", Durable: true}, {Method: "queue.bind", Source: "amq.fanout", Name: "q"},
		}
		cfg := Config{Dialer: bridge.Dialer{Local: bt.Local(s.here, s.old), Network: s.network}, View: s.old.Meta.View}
		s.jobs.Set([]bridge.Job{cfg.StaticJob(parameter.StaticShovel{Name: "s", Shovel: settings})})
		bt.Settle()
		s.old.Publish("amq.direct", "k", "xy")
		s.here.Holds("q", "xy")
	})
}

func TestFailuresNameTheirCause(t *testing.T) {
	for settings, reason := range map[string]string{
		`"src-queue":"none","src-predeclared":true`:                   "source amqp://: inspect queue 'none'",
		`"src-queue":"q","dest-queue":"none","dest-predeclared":true`: "destination amqp://: inspect queue 'none'",
		`"src-exchange":"none"`:                                       "bind to exchange 'none'",
		`"src-queue":"q","src-consumer-args":{"x-priority":"high"}`:   "consume queue 'q'",
		`"src-queue":"q","src-delete-after":"noon"`:                   "this version cannot read",
	} {
		withSite(t, func(t *testing.T, s *site) {
			s.start(uris + `,"reconnect-delay":0,` + settings)
			s.is(bridge.Terminated, reason)
			s.old.Holds("q", "abcde")
		})
	}
}

func TestAlarmAtTheDestination(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.start(queues)
		s.here.Block("low on memory")
		s.old.Publish("", "q", "f")
		s.is(bridge.Blocked, "low on memory")
		s.here.Unblock()
		bt.Settle()
		s.is(bridge.Running, "")
		s.hold("", "abcdef")
	})
}

func TestMissingSourceIsDeclared(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.start(uris + `,"src-queue":"new","src-queue-args":{"x-max-length":1},"dest-queue":"q","src-delete-after":1`)
		s.old.Publish("", "new", "a")
		s.old.Publish("", "new", "bc")
		s.here.Holds("q", "a")
		s.old.Holds("new", "c")
	})
}
