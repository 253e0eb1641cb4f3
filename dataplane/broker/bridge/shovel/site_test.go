package shovel

import (
	"testing"
	"time"

	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/metadata/base/must"
)

const (
	plainBuffer  = "shovel: s -> rabbit@branch:/"
	taggedBuffer = "shovel: s -> rabbit@branch~0123abcd:/"
)

// withTaggedSite has a new shovel of a cluster with a default name. The queue with the plain name holds the messages u and v.
func withTaggedSite(t *testing.T, test func(*testing.T, *site)) {
	withSite(t, func(t *testing.T, s *site) {
		s.cluster, s.record.Site = "rabbit@branch", "rabbit@branch~0123abcd"
		s.overNetwork()
		s.old.Declare(plainBuffer, nil)
		s.old.Bind(plainBuffer, "amq.topic", "#")
		s.old.Publish("amq.topic", "k", "uv")
		test(t, s)
	})
}

func TestNewShovelEmptiesAnUnusedQueueOfThePlainNameDespiteInterruptions(t *testing.T) {
	withTaggedSite(t, func(t *testing.T, s *site) {
		s.here.Declare("q", bt.Full(0))
		s.start(fromRemoteTopic)
		s.old.Publish("amq.topic", "k", "x")
		s.jobs.Set(nil)
		bt.Pass(time.Minute)
		s.here.Delete("q")
		s.start(fromRemoteTopic)
		bt.Pass(retryDelay)
		s.here.Holds("q", "uvx")
		if s.old.ID(plainBuffer) != 0 || s.old.ID(taggedBuffer+" (takeover)") != 0 || s.old.ID(taggedBuffer) == 0 {
			t.Error("the tagged queue is not the only one of the shovel")
		}
	})
}

func TestShovelLeavesTheQueueOfANamesakeAlone(t *testing.T) {
	withTaggedSite(t, func(t *testing.T, s *site) {
		ch, namesake := s.old.Channel()
		_, err := ch.Consume(plainBuffer, "", false, false, false, false, nil)
		must.Succeed(t, err)
		s.start(fromRemoteTopic)
		bt.Pass(retryDelay)
		must.Succeed(t, namesake.Close())
		s.old.Disconnect() // the shovel is back before the other cluster
		bt.Pass(2 * retryDelay)
		s.old.Publish("amq.topic", "k", "x")
		s.old.Holds(plainBuffer, "uvx")
		s.here.Holds("q", "x")
	})
}
