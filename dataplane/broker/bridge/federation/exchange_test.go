package federation

import (
	"bytes"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/metadata/state"
)

// bufferName is the queue at the upstream for the exchange x.
const bufferName = "federation: x -> here"

// Only what somebody here wants leaves the upstream.
func TestBindingsAreFollowed(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "eu.*")
		here.federate("x", "")
		up.Publish("x", "eu.new", "a")
		up.Publish("x", "us.new", "b")
		here.Bind("q", "x", "us.*")
		here.Do(func(ch *amqp.Channel) error { return ch.QueueUnbind("q", "eu.*", "x", nil) })
		bt.Settle()
		up.Publish("x", "eu.new", "c")
		up.Publish("x", "us.new", "d")
		here.Holds("q", "ad")
		if moved := here.jobs.Statuses(ExchangeLink)[0].Moved; moved != 2 {
			t.Errorf("%d messages were moved, want 2", moved)
		}
	})
}

func TestBindingsKeepTheirArguments(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Do(func(ch *amqp.Channel) error {
			return ch.QueueBind("q", "", "amq.headers", false, amqp.Table{"n": int32(1)})
		})
		here.federate("amq.headers", "")
		for n, body := range []string{"a", "b"} {
			up.Do(func(ch *amqp.Channel) error {
				return ch.Publish("amq.headers", "", false, false, amqp.Publishing{Headers: amqp.Table{"n": int32(n)}, Body: []byte(body)})
			})
		}
		bt.Settle()
		here.Holds("q", "b")
	})
}

func TestUpstreamKeepsMessagesWhileTheLinkIsDown(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "#")
		here.federate("x", `,"expires":900000,"message-ttl":600000`)
		args := field.TableOf(field.DescribeTable(up.Meta.Queue(up.ID(bufferName)).Arguments))
		bt.Says(t, args, "x-expires:900000 x-internal-purpose:federation x-message-ttl:600000")
		for _, end := range []*site{up, here} {
			end.Disconnect()
			here.is(bridge.Terminated, "thrown out")
			up.Publish("x", "k", "ab")
			up.Holds(bufferName, "ab")
			bt.Pass(retryDelay)
		}
		here.Holds("q", "abab")
	})
}

// waiting declares a queue at the upstream that is bound to its exchange x, and has messages.
func (s *site) waiting(queue, bodies string) {
	s.Declare(queue, amqp.Table{"x-internal-purpose": "federation"})
	s.Bind(queue, "x", "#")
	s.Publish("x", "k", bodies)
}

func (s *site) lacks(queues ...string) {
	s.t.Helper()
	for _, q := range queues {
		if s.ID(q) != 0 {
			s.t.Errorf("queue %q is still there", q)
		}
	}
}

// The queue at the upstream is replaced when its settings change, and its messages arrive.
func TestChangedSettings(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "#")
		up.waiting(bufferName, "ab")
		here.federate("x", `,"message-ttl":600000,"queue-type":"quorum"`)
		here.is(bridge.Running, "")
		up.Publish("x", "k", "c")
		here.federate("x", `,"expires":7200000,"queue-type":"quorum","bind-nowait":true,"channel-use-mode":"single"`)
		up.Publish("x", "k", "d")
		here.Holds("q", "abcd")
		up.lacks(bufferName + " (interim)")
		args := field.TableOf(field.DescribeTable(up.Meta.Queue(up.ID(bufferName)).Arguments))
		bt.Says(t, args, "map[x-expires:7200000 x-internal-purpose:federation x-queue-type:quorum]")
	})
}

// A link takes the messages that wait for RabbitMQ's link, for that of an earlier release, or in the middle of a replacement.
func TestWaitingMessagesAreTakenOver(t *testing.T) {
	for _, queue := range []string{bufferName, bufferName + ":/:x", bufferName + " (interim)"} {
		withSites(t, func(t *testing.T, here, up *site) {
			here.Bind("q", "x", "#")
			up.waiting(queue, "ab")
			here.federate("x", "")
			up.Publish("x", "k", "c")
			here.Holds("q", "abc")
			up.lacks(bufferName+":/:x", bufferName+" (interim)")
		})
	}
}

func TestBufferNames(t *testing.T) {
	source := "x"
	for want, l := range map[string]link{
		"federation: x -> c":      {Link: Link{VHost: "/", Name: "x"}},
		"federation: x -> c:copy": {Link: Link{VHost: "/", Name: "copy"}},
		"federation: x -> c:v:x":  {Link: Link{VHost: "v", Name: "x"}},
	} {
		l.Kind, l.Cluster, l.Upstream.Exchange = state.KindExchange, "c", &source
		if got, _ := l.bufferNames(l.Cluster, "/"); got[0] != want {
			t.Errorf("got %q, want %q", got[0], want)
		}
	}
}

// The queue at the upstream goes with the link, unless the upstream says otherwise. It stays when the link only changes its node or address.
func TestRemovedLink(t *testing.T) {
	for settings, stays := range map[string]bool{"": false, `,"resource-cleanup-mode":"never"`: true} {
		withSites(t, func(t *testing.T, here, up *site) {
			here.Bind("q", "x", "#")
			here.federate("x", settings)
			id := up.ID(bufferName)
			here.run(here.plan("x", `{"uri":"amqp://up:new@"`+settings+`}`, onlyU))
			here.run(nil, nil)
			if up.ID(bufferName) != id {
				t.Fatal("the queue of a link that is still wanted was deleted")
			}
			here.federate("x", settings)
			here.run(here.plan("none", `{"uri":"amqp://up@"}`, onlyU))
			if (up.ID(bufferName) != 0) != stays {
				t.Errorf("%s: the queue has the id %d", settings, up.ID(bufferName))
			}
		})
	}
}

// Only the header that says where a message has been is added.
func TestPropertiesStayBytes(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "#")
		here.federate("x", "")
		for i, want := range bt.Awkward()[2:] {
			up.Send(amqpclient.Content{Exchange: "x", Properties: want})
			p := property.Edit(here.Take("q").Properties)
			p.DeleteHeader(receivedFrom)
			if got, err := p.Bytes(); err != nil || !bytes.Equal(got, want) {
				t.Errorf("message %d: got %.80q (%v), want %.80q", i, got, err, want)
			}
		}
	})
}

func TestFailedBindingBeginsAnew(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "one")
		here.federate("x", "")
		up.Meta.Must(&state.DeleteExchange{Vhost: "/", Name: "x"})
		here.Bind("q", "x", "two")
		bt.Settle()
		here.is(bridge.Terminated, "bind with key 'two'")
		bt.Pass(retryDelay)
		up.Publish("x", "one", "a")
		up.Publish("x", "two", "b")
		here.Holds("q", "ab")
	})
}

func TestMaxHops(t *testing.T) {
	for settings, want := range map[string]string{"": "", `,"max-hops":2`: "a"} {
		withSites(t, func(t *testing.T, here, up *site) {
			here.Bind("q", "x", "#")
			here.federate("x", settings)
			travelled := amqp.Publishing{Body: []byte("a"), Headers: amqp.Table{"x-received-from": []any{amqp.Table{"cluster-name": "far"}}}}
			up.Do(func(ch *amqp.Channel) error { return ch.Publish("x", "", false, false, travelled) })
			bt.Settle()
			here.Holds("q", want)
			up.Holds(bufferName, "")
		})
	}
}

// However many hops are allowed, a message does not return to where it has been.
func TestBothDirections(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "#")
		up.Bind("q", "x", "#")
		here.federate("x", `,"max-hops":5`)
		up.run(up.plan("x", `{"uri":"amqp://here@","max-hops":5}`, onlyU))
		up.Publish("x", "k", "a")
		here.Publish("x", "k", "b")
		here.Holds("q", "ab")
		up.Holds("q", "ab")
		bt.Says(t, here.Get("q").Headers, "cluster-name:up exchange:x redelivered:false uri:amqp:// vhost:/")
	})
}

// A bound queue that is full holds the link up, and loses nothing.
func TestFullQueueBehindTheExchange(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Declare("full", bt.Full(1))
		here.Bind("full", "x", "#")
		here.federate("x", "")
		up.Publish("x", "k", "abc")
		bt.Pass(3 * retryDelay)
		here.is(bridge.Blocked, "its queue is full")
		for _, want := range []string{"a", "b", "c"} {
			here.Holds("full", want)
			bt.Says(t, here.Get("full").Headers, "redelivered:false")
			bt.Pass(retryDelay)
		}
		here.is(bridge.Running, "")
	})
}

func TestUpstreamRefusesTheExchange(t *testing.T) {
	withSites(t, func(t *testing.T, here, _ *site) {
		here.Bind("q", "x", "#")
		here.federate("x", `,"exchange":"amq.reserved"`)
		here.is(bridge.Terminated, "upstream: declare exchange 'amq.reserved'")
	})
}

// Two queues with the same key share one binding at the upstream. It stays until both are unbound.
func TestSharedBinding(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Declare("other", nil)
		here.Bind("q", "x", "k")
		here.Bind("other", "x", "k")
		here.federate("x", "")
		up.Publish("x", "k", "a")
		here.Holds("other", "a")
		here.Delete("other")
		bt.Settle()
		up.Publish("x", "k", "b")
		here.Holds("q", "ab")
	})
}

// Only a visit to this exchange, in this virtual host of this cluster, is a cycle.
func TestNamesakesAreNoCycle(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "#")
		here.federate("x", `,"max-hops":2`)
		for _, differs := range []string{"cluster-name", "vhost", "uri", "exchange"} {
			visit := amqp.Table{"cluster-name": "here", "vhost": "/", "exchange": "x"}
			visit[differs] = "other"
			p := amqp.Publishing{Body: []byte(differs[:1]), Headers: amqp.Table{"x-received-from": []any{visit}}}
			up.Do(func(ch *amqp.Channel) error { return ch.Publish("x", "", false, false, p) })
			bt.Settle()
		}
		here.Holds("q", "cve")
	})
}

// A cluster that is given the name of the one that it replaces keeps its own queue, and takes over the other's.
func TestRenamedClusterTakesOverItsPredecessor(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "#")
		up.waiting(bufferName, "ab")
		links, faults := here.plan("x", `{"uri":"amqp://up@"}`, onlyU)
		links[0].Record = &state.Parameter{Site: "before"}
		here.run(links, faults)
		up.Publish("x", "k", "c")
		here.Holds("q", "abc")
		up.lacks(bufferName)
		if up.ID("federation: x -> before") == 0 {
			t.Error("the link has no queue under the cluster's first name")
		}
	})
}

func TestExchangeThatWasDeclaredAnewIsBoundAgain(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "#")
		here.federate("x", "")
		up.Do(func(ch *amqp.Channel) error { return ch.ExchangeDelete("x", false, false) })
		bt.Pass(2 * retryDelay)
		up.Do(func(ch *amqp.Channel) error { return ch.ExchangeDeclare("x", "topic", true, false, false, false, nil) })
		bt.Pass(2 * retryDelay)
		up.Publish("x", "k", "a")
		here.Holds("q", "a")
	})
}

func TestNotesOfSessionsAreNotBoundAtTheUpstream(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		session := state.SessionPrefix + "device"
		here.Declare(session, nil)
		here.Bind("q", "x", "wanted")
		here.Do(func(ch *amqp.Channel) error {
			return ch.QueueBind(session, state.MarkKey, "x", false, amqp.Table{state.ArgMarkShared: "group"})
		})
		here.federate("x", "")
		up.Meta.View(func(s *state.State) {
			if all := s.BindingsFrom("/", "x"); len(all) != 1 || all[0].RoutingKey != "wanted" {
				t.Errorf("the upstream has %d bindings, want only that of q", len(all))
			}
		})
	})
}

func TestAnotherReaderOfTheQueueIsShown(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "#")
		here.federate("x", "")
		_, leave := up.consume(bufferName, 1)
		bt.Pass(3 * retryDelay)
		here.is("blocked", "has another consumer")
		leave()
		bt.Pass(2 * retryDelay)
		here.is("running", "")
	})
}
