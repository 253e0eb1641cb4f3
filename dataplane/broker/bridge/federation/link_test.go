package federation

import (
	"log/slog"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/brokertest"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

const retryDelay = parameter.DefaultReconnectDelay

// site is a broker that runs links. It has a queue q.
type site struct {
	*bt.Broker
	t      *testing.T
	config Config
	jobs   *bridge.Runner
}

func withSites(t *testing.T, test func(t *testing.T, here, up *site)) {
	brokertest.Run(t, func(t *testing.T) {
		a, b := bt.New(t, "here"), bt.New(t, "up")
		test(t, newSite(t, "here", a, b), newSite(t, "up", b, a))
	})
}

func newSite(t *testing.T, name string, own, other *bt.Broker) *site {
	s := &site{Broker: own, t: t, jobs: bridge.NewRunner(slog.New(slog.DiscardHandler))}
	s.config = Config{Dialer: bridge.Dialer{Local: bt.Local(own, other)}, Cluster: name, View: own.Meta.View, TakeoverDelay: time.Minute}
	s.config.Demand = own.Queues.Demand
	own.Meta.Must(&state.SetGlobalParameter{Name: state.ClusterNameParameter, Text: name})
	s.Declare("q", nil)
	t.Cleanup(s.jobs.Close)
	return s
}

// plan gives the queue or exchange of a name the upstream u, by a set.
func (s *site) plan(name, upstream, set string) (links []Link, faults []error) {
	s.Meta.Must(&state.SetParameter{Vhost: "/", Component: parameter.ComponentUpstream, Name: "u", Value: upstream})
	s.Meta.Must(&state.SetParameter{Vhost: "/", Component: parameter.ComponentUpstreamSet, Name: "s", Value: set})
	d, err := policy.Parse(`{"federation-upstream-set":"s"}`, false)
	must.Succeed(s.t, err)
	s.Meta.Must(&state.SetPolicy{Policy: state.Policy{Vhost: "/", Name: "p", Pattern: "^" + name + "$", ApplyTo: policy.ApplyToAll, Definition: d}})
	s.Meta.View(func(st *state.State) {
		links, faults = Plan(st, state.NodeIncarnation{Node: brokertest.Self, Incarnation: 1})
	})
	return links, faults
}

func (s *site) run(links []Link, faults []error) {
	var jobs []bridge.Job
	for _, l := range links {
		jobs = append(jobs, s.config.Job(l))
	}
	if len(faults) > 0 {
		s.t.Fatal(faults)
	}
	s.jobs.Set(jobs)
	bt.Settle()
}

const onlyU = `[{"upstream":"u"}]`

// federate runs the link of a queue or exchange from the broker up, with further settings.
func (s *site) federate(name, settings string) {
	s.run(s.plan(name, `{"uri":"amqp://up@"`+settings+`}`, onlyU))
}

func (s *site) is(state, reason string) {
	s.t.Helper()
	got := append(s.jobs.Statuses(QueueLink), s.jobs.Statuses(ExchangeLink)...)[0]
	if got.State != state || reason == "" && got.Reason != "" {
		s.t.Fatalf("%s (%s), want %s (%s)", got.State, got.Reason, state, reason)
	}
	bt.Says(s.t, got.Reason, reason)
}

// consume attaches a consumer that acknowledges nothing by itself.
func (s *site) consume(queue string, prefetch int) (deliveries <-chan amqp.Delivery, leave func()) {
	ch, c := s.Channel()
	must.Succeed(s.t, ch.Qos(prefetch, 0, false))
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	must.Succeed(s.t, err)
	bt.Settle()
	return deliveries, func() { must.Succeed(s.t, c.Close()); bt.Settle() }
}

func TestNextAddressAfterAFailure(t *testing.T) {
	withSites(t, func(t *testing.T, here, _ *site) {
		here.run(here.plan("q", `{"uri":["amqp://dead@","amqp://up@"]}`, onlyU))
		here.is(bridge.Terminated, "connection refused")
		bt.Pass(retryDelay)
		here.is(bridge.Running, "")
	})
}

func TestWaitsForTheNodeBefore(t *testing.T) {
	withSites(t, func(t *testing.T, here, _ *site) {
		here.Bind("q", "x", "#")
		links, faults := here.plan("x", `{"uri":"amqp://up@"}`, onlyU)
		links[0].Record = &state.Parameter{PreviousRunnerMayRun: true}
		here.run(links, faults)
		here.is(bridge.Starting, "")
		bt.Pass(here.config.TakeoverDelay)
		here.is(bridge.Running, "")
	})
}

func TestOneUpstreamTwiceInASet(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "#")
		here.run(here.plan("x", `{"uri":"amqp://up@"}`, `[{"upstream":"u","exchange":"amq.topic"},{"upstream":"u","exchange":"amq.fanout"}]`))
		up.Publish("amq.topic", "k", "a")
		up.Publish("amq.fanout", "k", "b")
		here.Holds("q", "ab")
	})
}

func TestWhatCannotBeReadIsAFault(t *testing.T) {
	withSites(t, func(t *testing.T, here, _ *site) {
		for upstream, set := range map[string]string{`{"uri":7}`: onlyU, `{"uri":"amqp://up@"}`: `7`} {
			if links, faults := here.plan("q", upstream, set); len(links) != 0 || len(faults) != 1 {
				t.Errorf("%s in %s: %d links, faults %v", upstream, set, len(links), faults)
			}
		}
	})
}

func TestAckModes(t *testing.T) {
	for mode, kept := range map[string]string{"on-confirm": "abc", "on-publish": "", "no-ack": ""} {
		withSites(t, func(t *testing.T, here, up *site) {
			here.Bind("q", "x", "#")
			here.Queues.Hold(here.ID("q"))
			here.federate("x", `,"ack-mode":"`+mode+`"`)
			up.Publish("x", "k", "abc")
			up.Holds(bufferName, kept)
			here.Queues.Release(here.ID("q"))
			bt.Settle()
			up.Holds(bufferName, "")
			here.Holds("q", "abc")
		})
	}
}

func TestUserIsKeptIfTrusted(t *testing.T) {
	for settings, want := range map[string]string{"": "", `,"trust-user-id":true`: "ann"} {
		withSites(t, func(t *testing.T, here, up *site) {
			here.Bind("q", "x", "#")
			here.federate("x", settings)
			up.Do(func(ch *amqp.Channel) error { return ch.Publish("x", "", false, false, amqp.Publishing{UserId: "ann"}) })
			bt.Settle()
			if got := here.Get("q").UserId; got != want {
				t.Errorf("user %q, want %q", got, want)
			}
		})
	}
}
