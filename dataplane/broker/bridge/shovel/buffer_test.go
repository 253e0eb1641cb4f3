package shovel

import (
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/message/field"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

func TestBufferTakesItsArgumentsAndExpiresAfter30Days(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.start(fromTopic + `"eu","src-queue-args":{"x-max-length":5}`)
		var q *state.Queue
		s.old.Meta.View(func(s *state.State) { q, _ = s.Queue("/", "shovel: s -> (local):/") })
		if q == nil {
			t.Fatal("the shovel has no buffer")
		}
		args, err := field.DecodeTable(q.Arguments)
		must.Succeed(t, err)
		expires, _ := field.Integer(args["x-expires"])
		if length, _ := field.Integer(args["x-max-length"]); !q.Durable || expires != 30*24*3600*1000 || length != 5 {
			t.Errorf("durable: %t, arguments %v", q.Durable, args)
		}
	})
}

// queueArguments are those of a queue at the source.
func (s *site) queueArguments(name string) field.Table {
	s.t.Helper()
	if s.old.ID(name) == 0 {
		s.t.Fatalf("there is no queue %q", name)
	}
	args, err := field.DecodeTable(s.old.Meta.Queue(s.old.ID(name)).Arguments)
	must.Succeed(s.t, err)
	return args
}

const fromRemoteTopic = `"src-uri":"amqp://guest:` + bt.Password + `@old","src-exchange":"amq.topic","src-exchange-key":"#",` +
	`"dest-uri":"amqp://","dest-queue":"q"`

func TestBufferWithTheExpiryOfAnEarlierReleaseIsReused(t *testing.T) {
	for buffer, settings := range map[string]string{"shovel: s -> (local):/": fromTopic + `"#"`, "shovel: s -> here:/": fromRemoteTopic} {
		withSite(t, func(t *testing.T, s *site) {
			s.old.Declare(buffer, rabbit.Table{"x-expires": int64(7 * 24 * 3600 * 1000)})
			s.old.Publish("", buffer, "x")
			id := s.old.ID(buffer)
			s.overNetwork()
			s.start(settings)
			s.old.Publish("amq.topic", "k", "y")
			s.here.Holds("q", "xy")
			if s.old.ID(buffer) != id {
				t.Errorf("%s was replaced", buffer)
			}
		})
	}
}

func TestBufferAtAnotherWarrenIsMirrored(t *testing.T) {
	for settings, mirrored := range map[string]any{"": true, `,"src-queue-args":{"x-queue-type":"quorum"}`: nil} {
		withSite(t, func(t *testing.T, s *site) {
			s.overNetwork()
			s.start(fromRemoteTopic + settings)
			args := s.queueArguments("shovel: s -> here:/")
			if expires, _ := field.Integer(args["x-expires"]); args[state.ArgMirrored] != mirrored || expires != 30*24*3600*1000 {
				t.Errorf("with %q the arguments are %v", settings, args)
			}
		})
	}
}

// The shovel's next job does not wait for the messages of its earlier source.
func TestNewSourceIsReadWhileTheOldQueueWaits(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.here.Declare("full", bt.Full(0))
		s.start(uris + `,"src-exchange":"amq.topic","src-exchange-key":"k","dest-queue":"full"`)
		s.old.Publish("amq.topic", "k", "xy")
		s.record.Version++
		s.start(queues)
		s.hold("", "abcde")
		s.here.Delete("full") // the shovel declares it again, without a limit
		bt.Pass(2 * retryDelay)
		s.here.Holds("full", "xy")
	})
}

func TestBufferIsNeverWithoutABindingWhenItsKeyChanges(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.start(fromTopic + `"eu.*"`)
		s.record.Version++
		s.record.PreviousRunnerMayRun = true // the next job does not begin yet
		s.start(fromTopic + `"#"`)
		s.old.Publish("amq.topic", "eu.new", "x")
		s.old.Holds("shovel: s -> (local):/", "x")
	})
}

func TestCopyToAnotherQueueDoesNotHideADeletedDestination(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.here.Declare("audit", nil)
		s.start(queues)
		s.here.Delete("q")
		s.old.Do(func(ch *rabbit.Channel) error {
			return ch.Publish("", "q", false, false, rabbit.Publishing{Body: []byte("x"), Headers: rabbit.Table{"CC": []any{"audit"}}})
		})
		bt.Settle()
		s.hold("", "x")
	})
}
