package shovel

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message"
	"warren/dataplane/message/amqp10wire"
	"warren/dataplane/message/property"
	"warren/dataplane/stream"
	"warren/metadata/base/must"
)

const (
	// toTopic leaves each message its routing key.
	toTopic = `"dest-uri":"amqp://","dest-exchange":"amq.topic"`
	// longestPause is the longest time between two attempts to publish a few kept messages.
	longestPause = 5 * time.Second
)

// withRoutes has a destination that routes only the key "good". The source queue has the unroutable messages a to e, with the key
// "q", and gets further messages from amq.topic.
func withRoutes(t *testing.T, test func(*testing.T, *site)) {
	withSite(t, func(t *testing.T, s *site) {
		s.old.Bind("q", "amq.topic", "#")
		s.here.Declare("q", nil)
		s.here.Bind("q", "amq.topic", "good")
		test(t, s)
	})
}

// overNetwork lets the host names old and here lead to the two brokers.
func (s *site) overNetwork() {
	s.network = func(_ context.Context, _, address string) (net.Conn, error) {
		if strings.HasPrefix(address, "old:") {
			return s.old.Connect(), nil
		}
		return s.here.Connect(), nil
	}
}

func TestUnroutableMessagesWaitWhileOthersMove(t *testing.T) {
	const login = "amqp://guest:" + bt.Password + "@"
	for name, ends := range map[string]string{
		"local":            `"src-uri":"amqp://old@","src-queue":"q",` + toTopic,
		"remote":           `"src-uri":"` + login + `old","src-queue":"q","dest-uri":"` + login + `here","dest-exchange":"amq.topic"`,
		"AMQP 1.0 source":  `"src-uri":"` + login + `old","src-address":"/queues/q",` + toTopic,
		"a prefetch of 1":  `"src-uri":"amqp://old@","src-queue":"q","src-prefetch-count":1,` + toTopic,
		"a distant count":  `"src-uri":"amqp://old@","src-queue":"q","src-delete-after":1000,` + toTopic,
		"forwarded header": `"src-uri":"amqp://old@","src-queue":"q","dest-add-forward-headers":true,` + toTopic,
	} {
		t.Run(name, func(t *testing.T) {
			withRoutes(t, func(t *testing.T, s *site) {
				many := strings.Repeat("0123456789", 10)
				s.old.Publish("amq.topic", "good", "v")
				s.old.Publish("amq.topic", "late", many)
				s.old.Publish("amq.topic", "good", "wx")
				s.overNetwork()
				s.start(`"src-prefetch-count":4,` + ends)
				s.hold("abcde"+many, "vwx")
				s.is(bridge.Blocked, `cannot route 105 of the messages`)
				bt.Pass(time.Minute)
				s.old.Publish("amq.topic", "good", "y")
				s.here.Bind("q", "amq.topic", "late")
				bt.Pass(longestPause)
				s.hold("abcde", "vwxy"+many)
				s.is(bridge.Blocked, `routing key "q"`)
				s.here.Bind("q", "amq.topic", "q")
				bt.Pass(longestPause)
				s.old.Publish("amq.topic", "good", "z")
				s.hold("", "vwxy"+many+"abcdez")
				s.is(bridge.Running, "")
			})
		})
	}
}

func TestUnroutableMessagesOfASingleActiveConsumerHoldNothingUp(t *testing.T) {
	withRoutes(t, func(t *testing.T, s *site) {
		s.old.Declare("single", rabbit.Table{"x-single-active-consumer": true})
		s.old.Bind("single", "amq.topic", "#")
		s.old.Publish("amq.topic", "late", "uuuuu")
		s.old.Publish("amq.topic", "good", "x")
		s.start(`"src-uri":"amqp://old@","src-queue":"single","src-prefetch-count":2,` + toTopic)
		s.here.Holds("q", "x")
	})
}

func TestUnroutableMessagesStayWhenTheShovelIsCleared(t *testing.T) {
	withRoutes(t, func(t *testing.T, s *site) {
		s.old.Publish("amq.topic", "good", "x")
		s.start(`"src-uri":"amqp://old@","src-queue":"q",` + toTopic)
		s.jobs.Set(nil)
		bt.Pass(2 * time.Second)
		s.hold("abcde", "x")
		bt.Says(t, string(s.old.Get("q").Body), "a")
	})
}

func TestUnroutableMessagesAreDroppedOnRequest(t *testing.T) {
	for _, settings := range []string{
		toTopic + `,"dest-unroutable":"drop"`,
		toTopic + `,"ack-mode":"on-publish"`,
		`"dest-uri":"amqp://","dest-unroutable":"drop"`, // a to e keep the default exchange
	} {
		withSite(t, func(t *testing.T, s *site) {
			s.old.Bind("q", "amq.topic", "#")
			s.here.Declare("other", nil)
			s.here.Bind("other", "amq.topic", "good")
			s.old.Publish("amq.topic", "good", "x")
			s.start(`"src-uri":"amqp://old@","src-queue":"q",` + settings)
			s.old.Holds("q", "")
			s.here.Holds("other", "x")
			s.is(bridge.Running, "")
		})
	}
}

func TestMissingQueueBehindTheDefaultExchangeHoldsNothingUp(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.old.Bind("q", "amq.topic", "#")
		s.here.Declare("other", nil)
		s.old.Publish("amq.topic", "other", "x")
		s.start(uris + `,"src-queue":"q","dest-exchange":""`)
		s.here.Holds("other", "x")
		s.here.Declare("q", nil)
		bt.Pass(longestPause)
		s.hold("", "abcde")
	})
}

func TestCountedShovelEndsOnlyWhenItsUnroutableMessagesHaveArrived(t *testing.T) {
	for _, after := range []string{"7", `"queue-length"`} {
		withRoutes(t, func(t *testing.T, s *site) {
			s.old.Publish("amq.topic", "good", "xy")
			s.start(`"src-uri":"amqp://old@","src-queue":"q","src-prefetch-count":2,"src-delete-after":` + after + "," + toTopic)
			s.old.Publish("amq.topic", "good", "z")
			bt.Pass(10 * time.Minute)
			s.hold("abcdez", "xy")
			s.is(bridge.Blocked, "cannot route 5 of the messages")
			s.here.Bind("q", "amq.topic", "q")
			bt.Pass(longestPause)
			s.hold("z", "xyabcde")
			s.is(bridge.Terminated, "done")
		})
	}
}

func TestUnroutableMessagesOutlastLostConnections(t *testing.T) {
	withRoutes(t, func(t *testing.T, s *site) {
		s.start(`"src-uri":"amqp://old@","src-queue":"q",` + toTopic)
		for _, end := range []*bt.Broker{s.here, s.old, s.here, s.old} {
			end.Disconnect()
			bt.Pass(3 * longestPause)
			s.is(bridge.Blocked, "cannot route 5 of the messages")
		}
		s.here.Bind("q", "amq.topic", "q")
		bt.Pass(longestPause)
		s.hold("", "abcde")
	})
}

func TestUnroutableMessagesOfAnExchangeWaitInTheBuffer(t *testing.T) {
	withRoutes(t, func(t *testing.T, s *site) {
		s.start(`"src-uri":"amqp://old@","src-exchange":"amq.topic","src-exchange-key":"#","src-prefetch-count":1,` + toTopic)
		s.old.Publish("amq.topic", "late", "uv")
		s.old.Publish("amq.topic", "good", "x")
		s.old.Holds("shovel: s -> (local):/", "uv")
		s.here.Bind("q", "amq.topic", "late")
		bt.Pass(longestPause)
		s.here.Holds("q", "xuv")
	})
}

func TestUnroutableMessageInAnEarlierBufferHoldsNothingUp(t *testing.T) {
	const earlier = "shovel: s -> here:/"
	withRoutes(t, func(t *testing.T, s *site) {
		s.old.Declare(earlier, nil)
		s.old.Bind(earlier, "amq.topic", "#")
		s.old.Publish("amq.topic", "late", "u")
		s.old.Publish("amq.topic", "good", "v")
		s.start(`"src-uri":"amqp://old@","src-exchange":"amq.topic","src-exchange-key":"#",` + toTopic)
		s.old.Publish("amq.topic", "good", "x")
		bt.Pass(time.Minute)
		s.here.Holds("q", "vx")
		s.is(bridge.Blocked, "cannot route 1 of the messages from '"+earlier)
		s.here.Bind("q", "amq.topic", "late")
		bt.Pass(2 * longestPause)
		s.here.Holds("q", "vxu")
		if s.old.ID(earlier) != 0 {
			t.Error("the earlier buffer stays although it is empty")
		}
	})
}

// A return does not name its publish, so the shovel must not take a routed message for the returned one.
func TestMessagesThatDifferOnlyInTheirHeadersArriveOnce(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.old.Declare("source", nil)
		s.here.Declare("q", nil)
		s.here.Do(func(ch *rabbit.Channel) error {
			return ch.QueueBind("q", "", "amq.headers", false, rabbit.Table{"kind": "a"})
		})
		s.old.Do(func(ch *rabbit.Channel) error {
			for _, kind := range "aababab" {
				must.Succeed(t, ch.Publish("", "source", false, false, rabbit.Publishing{Body: []byte("m"), Headers: rabbit.Table{"kind": string(kind)}}))
			}
			return nil
		})
		s.start(uris + `,"src-queue":"source","dest-exchange":"amq.headers"`)
		bt.Pass(time.Minute)
		s.old.Holds("source", "mmm")
		s.here.Holds("q", "mmmm")
	})
}

// Headers that begin with x- cannot tell returns apart. A routable message may then arrive twice, but not once in every round.
func TestMessageThatWasTakenForAReturnedOneDoesNotStay(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.old.Declare("source", nil)
		s.here.Declare("q", nil)
		s.here.Do(func(ch *rabbit.Channel) error {
			return ch.QueueBind("q", "", "amq.headers", false, rabbit.Table{"x-match": "all-with-x", "x-kind": "a"})
		})
		s.old.Do(func(ch *rabbit.Channel) error {
			for _, kind := range "bcadaeaf" {
				must.Succeed(t, ch.Publish("", "source", false, false, rabbit.Publishing{Body: []byte("m"), Headers: rabbit.Table{"x-kind": string(kind)}}))
			}
			return nil
		})
		s.start(uris + `,"src-queue":"source","dest-exchange":"amq.headers"`)
		bt.Pass(time.Minute)
		s.old.Holds("source", "mmmmm")
		if n := s.here.Queues.Len(s.here.ID("q")); n < 3 || n > 6 {
			t.Errorf("3 routable messages have arrived %d times", n)
		}
	})
}

func TestReleasedMessageHoldsNothingUp(t *testing.T) {
	for settings, stays := range map[string]string{"": "a", `,"dest-unroutable":"drop"`: ""} {
		withSite(t, func(t *testing.T, s *site) {
			f := s.meet(toFar + settings)
			f.Say(bt.Credit(0, 5))
			hearTransfers(f, 5)
			f.Say(bt.Outcome(amqp10wire.KindReleased, 0, 0))
			f.Say(bt.Outcome(amqp10wire.KindAccepted, 1, 4))
			s.old.Holds("q", stays)
			f.Say(bt.Credit(5, 5))
			bt.Settle()
			hearTransfers(f, len(stays))
			f.Say(bt.Outcome(amqp10wire.KindAccepted, 5, 5))
			s.old.Holds("q", "")
			s.is(bridge.Running, "")
		})
	}
}

func TestStreamPositionStaysBeforeTheOldestKeptMessage(t *testing.T) {
	s := &shovel{position: &position{}, cursor: &streamCursor{}}
	var before []bridge.StreamPosition
	for offset := range int64(4) {
		d := &amqpclient.Delivery{}
		d.Properties = property.WithIntegerHeader(message.Message{}, stream.OffsetHeader, 10+offset).Properties
		d.Body = []byte{byte(offset)}
		before = append(before, s.noteStreamDelivery(t.Context(), d))
	}
	s.passed(3, &before[1])
	if at := s.position.read(); at.Next != 11 || at.Last == 0 || at.Last != before[1].Last {
		t.Errorf("while offset 11 is kept, the position is %+v", at)
	}
	s.passed(0, nil)
	if at := s.position.read(); at.Next != 13 || at.Last != before[3].Last {
		t.Errorf("after offset 11 has arrived, the position is %+v", at)
	}
}
