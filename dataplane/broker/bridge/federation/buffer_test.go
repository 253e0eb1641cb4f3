package federation

import (
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/brokertest"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// withBlockedLink has a link whose messages a and b wait, because the queue "full" refuses them.
func withBlockedLink(t *testing.T, settings string, test func(t *testing.T, here, up *site)) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Declare("full", bt.Full(0))
		here.Bind("full", "x", "k")
		here.federate("x", settings)
		up.Publish("x", "k", "ab")
		here.is(bridge.Blocked, "its queue is full")
		test(t, here, up)
	})
}

// unblock puts the queue q in the place of the full one, and returns what has arrived when all is quiet.
func (s *site) unblock() string {
	s.Bind("q", "x", "k")
	s.Delete("full")
	bt.Pass(time.Minute)
	bodies := s.Queues.Bodies(s.ID("q"))
	slices.Sort(bodies)
	return strings.Join(slices.Compact(bodies), "")
}

func (s *site) buffers() (names []string) {
	s.Meta.View(func(st *state.State) {
		for _, q := range st.VhostQueues("/") {
			if strings.HasPrefix(q.Name, BufferPrefix) {
				names = append(names, q.Name)
			}
		}
	})
	return names
}

func arrives(t *testing.T, here, up *site, want string) {
	t.Helper()
	if got := here.unblock(); got != want {
		t.Errorf("%q has arrived, want %q", got, want)
	}
	if left := up.buffers(); len(left) != 1 || strings.Contains(left[0], "interim") {
		t.Errorf("the upstream has the queues %q", left)
	}
}

func TestSettingsChangeWhileMessagesWait(t *testing.T) {
	ttl := func(n string) string { return `,"message-ttl":` + n + "000000" }
	for name, edits := range map[string][]string{
		"there, back and elsewhere":  {`,"expires":999999`, "", ttl("1")},
		"more than there are queues": {ttl("1"), ttl("2"), ttl("3"), ttl("4"), ttl("1"), ttl("5"), ttl("6"), ttl("7")},
		"a short expiry":             {`,"expires":3000`, `,"expires":4000`},
	} {
		t.Run(name, func(t *testing.T) {
			withBlockedLink(t, "", func(t *testing.T, here, up *site) {
				const bodies = "abcdefghij"
				for i, settings := range edits {
					here.federate("x", settings)
					up.Publish("x", "k", bodies[2+i:3+i])
					bt.Pass(2 * retryDelay)
				}
				arrives(t, here, up, bodies[:2+len(edits)])
			})
		})
	}
}

// The link holds all messages of the old queue when it is interrupted.
func TestReplacedQueueDoesNotExpire(t *testing.T) {
	withBlockedLink(t, `,"expires":8000`, func(t *testing.T, here, up *site) {
		here.federate("x", "")
		bt.Pass(time.Minute)
		here.federate("x", `,"max-hops":2`)
		arrives(t, here, up, "ab")
	})
}

func TestBindingsAreFollowedDuringAReplacement(t *testing.T) {
	withBlockedLink(t, "", func(t *testing.T, here, up *site) {
		here.federate("x", `,"expires":999999`)
		here.Bind("q", "x", "new")
		bt.Settle()
		up.Publish("x", "new", "c")
		up.Do(func(ch *amqp.Channel) error { return ch.ExchangeDelete("x", false, false) })
		up.Do(func(ch *amqp.Channel) error { return ch.ExchangeDeclare("x", "topic", true, false, false, false, nil) })
		bt.Pass(2 * retryDelay)
		up.Publish("x", "k", "d")
		arrives(t, here, up, "abcd")
	})
}

func TestMessagesOfAnEarlierSourceArrive(t *testing.T) {
	withBlockedLink(t, `,"expires":8000`, func(t *testing.T, here, up *site) {
		here.federate("x", `,"exchange":"amq.topic"`)
		up.Publish("x", "k", "z")
		up.Publish("amq.topic", "k", "c")
		bt.Pass(2 * time.Minute)
		arrives(t, here, up, "abc")
	})
}

func TestTwoUpstreamsWithOneQueueAndOtherSettings(t *testing.T) {
	withBlockedLink(t, "", func(t *testing.T, here, up *site) {
		here.Meta.Must(&state.SetParameter{
			Vhost: "/", Component: parameter.ComponentUpstream, Name: "v", Value: `{"uri":"amqp://up@","expires":999999}`,
		})
		here.run(here.plan("x", `{"uri":"amqp://up@"}`, `[{"upstream":"u"},{"upstream":"v"}]`))
		up.Publish("x", "k", "c")
		here.federate("x", "")
		arrives(t, here, up, "abc")
	})
}

func TestNewQueueAtARabbitMQIsReadBeforeItExpires(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		a, b := bt.New(t, "here"), bt.NewForeign(t, "up")
		here, up := newSite(t, "here", a, b), newSite(t, "up", b, a)
		here.Declare("full", bt.Full(0))
		here.Bind("full", "x", "k")
		here.Bind("q", "x", "other")
		here.federate("x", "")
		up.Publish("x", "k", "a")
		here.federate("x", `,"expires":60000`)
		up.Publish("x", "other", "b")
		here.Holds("q", "")
		bt.Pass(30 * time.Second)
		here.Holds("q", "b")
		arrives(t, here, up, "ab")
	})
}

func TestNewQueueAtAWarrenIsMirrored(t *testing.T) {
	for name, c := range map[string]struct {
		upstream       func(*testing.T, string) *bt.Broker
		settings       string
		exists, mirror bool
	}{
		"a new queue":       {upstream: bt.New, mirror: true},
		"an existing queue": {upstream: bt.New, exists: true},
		"a quorum queue":    {upstream: bt.New, settings: `,"queue-type":"quorum"`},
		"at a RabbitMQ":     {upstream: bt.NewForeign},
	} {
		brokertest.Run(t, func(t *testing.T) {
			a, b := bt.New(t, "here"), c.upstream(t, "up")
			here, up := newSite(t, "here", a, b), newSite(t, "up", b, a)
			here.Bind("q", "x", "#")
			if c.exists {
				up.waiting(bufferName, "")
			} else {
				here.federate("x", c.settings)
			}
			id := up.ID(bufferName)
			here.federate("x", c.settings+`,"max-hops":2`)
			up.Publish("x", "k", "a")
			here.Holds("q", "a")
			if up.ID(bufferName) != id {
				t.Fatalf("%s: the link has replaced the queue", name)
			}
			if mirrored := strings.Contains(string(up.Meta.Queue(id).Arguments), state.ArgMirrored); mirrored != c.mirror {
				t.Errorf("%s: mirrored is %t", name, mirrored)
			}
		})
	}
}
