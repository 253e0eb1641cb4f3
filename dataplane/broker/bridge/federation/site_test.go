package federation

import (
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

const (
	defaultName  = "rabbit@branch"
	taggedSite   = defaultName + "~0123abcd"
	plainBuffer  = "federation: x -> " + defaultName
	taggedBuffer = "federation: x -> " + taggedSite
)

// withDefaultName has a cluster that nobody has named.
func withDefaultName(t *testing.T, test func(t *testing.T, here, up *site)) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.config.Cluster, here.config.OwnSite = defaultName, taggedSite
		here.Meta.Must(&state.SetGlobalParameter{Name: state.ClusterNameParameter, Text: defaultName})
		here.Bind("q", "x", "k")
		test(t, here, up)
	})
}

// federateAnew runs the link of x from an upstream that is new, and so has a tagged site.
func (s *site) federateAnew() {
	s.Meta.Must(&state.SetParameter{Vhost: "/", Component: parameter.ComponentUpstream, Name: "u", Value: `{"uri":"amqp://up@"}`, Site: taggedSite})
	s.federate("x", "")
	bt.Pass(retryDelay)
}

func (s *site) hasBuffers(want ...string) {
	s.t.Helper()
	if got := s.buffers(); !slices.Equal(got, want) {
		s.t.Errorf("the upstream has the queues %q, want %q", got, want)
	}
}

func TestNewLinkEmptiesAnUnusedQueueOfThePlainNameDespiteInterruptions(t *testing.T) {
	withDefaultName(t, func(t *testing.T, here, up *site) {
		up.waiting(plainBuffer, "ab")
		here.Do(func(ch *amqp.Channel) error { return ch.QueueUnbind("q", "k", "x", nil) })
		here.Declare("full", bt.Full(0))
		here.Bind("full", "x", "k")
		here.federateAnew()
		up.Publish("x", "k", "c")
		up.Disconnect()
		here.jobs.Restart(here.jobs.Statuses(ExchangeLink)[0].Key)
		bt.Pass(time.Minute)
		arrives(t, here, up, "abc")
		up.hasBuffers(taggedBuffer)
	})
}

func TestLinkLeavesTheQueueOfANamesakeAlone(t *testing.T) {
	withDefaultName(t, func(t *testing.T, here, up *site) {
		up.waiting(plainBuffer, "ab")
		_, leave := up.consume(plainBuffer, 1)
		here.federateAnew()
		leave()
		up.Disconnect() // the link is back before the other cluster
		bt.Pass(2 * retryDelay)
		up.Publish("x", "k", "c")
		up.Holds(plainBuffer, "abc")
		here.Holds("q", "c")
		here.is(bridge.Running, "")
	})
}

func TestExistingLinkKeepsItsQueue(t *testing.T) {
	withDefaultName(t, func(t *testing.T, here, up *site) {
		up.waiting(plainBuffer, "ab")
		here.federate("x", "")
		here.Holds("q", "ab")
		up.hasBuffers(plainBuffer)
	})
}

// An upstream that is cleared and set again gets a tagged site. Its former queue goes, unless a namesake reads that, too.
func TestLinkThatIsSetAnewGivesUpThePlainQueue(t *testing.T) {
	for _, shared := range []bool{false, true} {
		withDefaultName(t, func(t *testing.T, here, up *site) {
			here.federate("x", "")
			want := []string{taggedBuffer}
			if shared {
				_, leave := up.consume(plainBuffer, 1)
				defer leave()
				want = []string{plainBuffer, taggedBuffer}
			}
			here.federateAnew()
			bt.Pass(time.Minute)
			up.Publish("x", "k", "a")
			here.Holds("q", "a")
			up.hasBuffers(want...)
			if shared {
				up.Holds(plainBuffer, "a")
			}
		})
	}
}

func TestVisitToAClusterOfTheSameDefaultNameIsNoCycle(t *testing.T) {
	withDefaultName(t, func(t *testing.T, here, up *site) {
		up.Site.Store(new("up~89abcdef"))
		here.federate("x", `,"max-hops":2`)
		for body, visited := range map[string]string{"a": defaultName + "~ffffffff", "b": taggedSite} {
			visit := amqp.Table{"cluster-name": defaultName, "vhost": "/", "exchange": "x", door.SiteProperty: visited}
			p := amqp.Publishing{Body: []byte(body), Headers: amqp.Table{"x-received-from": []any{visit}}}
			up.Do(func(ch *amqp.Channel) error { return ch.Publish("x", "k", false, false, p) })
		}
		bt.Settle()
		here.Holds("q", "a")
		bt.Says(t, here.Get("q").Headers, door.SiteProperty+":up~89abcdef")
	})
}
