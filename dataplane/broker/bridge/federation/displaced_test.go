package federation

import (
	"log/slog"
	"testing"
	"time"

	"warren/dataplane/broker/bridge"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// displace sets a policy for mirroring that takes precedence over the policy of the exchange x.
func (s *site) displace() {
	mirrors, err := policy.Parse(`{"ha-mode":"all"}`, false)
	must.Succeed(s.t, err)
	s.Meta.Must(&state.SetPolicy{Policy: state.Policy{Vhost: "/", Name: "ha-all", Pattern: "^x$", ApplyTo: policy.ApplyToAll, Definition: mirrors}})
}

func TestDisplacedLinkUnbindsAndEmptiesItsQueue(t *testing.T) {
	withBlockedLink(t, "", func(t *testing.T, here, up *site) {
		here.displace()
		here.run(nil, nil)
		up.Publish("x", "k", "z")
		up.Holds(bufferName, "ab")
		if got := here.unblock(); got != "ab" {
			t.Errorf("%q has arrived, want what the upstream had confirmed for the link", got)
		}
		up.hasBuffers()
	})
}

func TestDisplacedLinkWaitsForAnUpstreamThatIsAwayForDays(t *testing.T) {
	withBlockedLink(t, "", func(t *testing.T, here, up *site) {
		up.Away.Store(true)
		up.Disconnect()
		here.displace()
		here.run(nil, nil)
		up.Publish("x", "k", "c")
		bt.Pass(48 * time.Hour)
		up.Away.Store(false)
		if got := here.unblock(); got != "abc" {
			t.Errorf("%q has arrived, want abc", got)
		}
		up.hasBuffers()
	})
}

func TestAnotherNodeEmptiesTheQueueOfADisplacedLink(t *testing.T) {
	withBlockedLink(t, "", func(t *testing.T, here, up *site) {
		here.config.Sources = bridge.Sources{View: here.Meta.View, Propose: here.Meta.Propose}
		here.federate("x", `,"max-hops":2`) // starts a link that records its source
		here.displace()
		here.run(nil, nil)
		here.jobs.Close() // the node ends while the messages still wait

		ended := func() (jobs []bridge.Job) {
			here.Meta.View(func(s *state.State) {
				upstream, _ := s.Parameter("/", parameter.ComponentUpstream, "u")
				for _, l := range EndedLinks(s, upstream) {
					jobs = append(jobs, here.config.Job(l))
				}
			})
			return jobs
		}
		successor := bridge.NewRunner(slog.New(slog.DiscardHandler))
		defer successor.Close()
		successor.CleanOrphans(ended())
		if got := here.unblock(); got != "ab" {
			t.Errorf("%q has arrived, want ab", got)
		}
		up.hasBuffers()
		if left := ended(); len(left) > 0 {
			t.Errorf("%d sources are still recorded", len(left))
		}
	})
}

func TestDisplacedLinkGoesOnWhenItsPolicyAppliesAgain(t *testing.T) {
	withBlockedLink(t, "", func(t *testing.T, here, up *site) {
		here.displace()
		here.run(nil, nil)
		here.Meta.Must(&state.ClearPolicy{Vhost: "/", Name: "ha-all"})
		here.federate("x", "")
		up.Publish("x", "k", "c")
		arrives(t, here, up, "abc")
	})
}

func TestRemovedFederationOfADisplacedLinkDeletesItsQueue(t *testing.T) {
	for _, removal := range []state.Command{
		&state.ClearPolicy{Vhost: "/", Name: "p"},
		&state.ClearParameter{Vhost: "/", Component: parameter.ComponentUpstream, Name: "u"},
	} {
		withBlockedLink(t, "", func(t *testing.T, here, up *site) {
			here.displace()
			here.run(nil, nil)
			here.Meta.Must(removal)
			bt.Pass(time.Minute)
			up.hasBuffers()
		})
	}
}
