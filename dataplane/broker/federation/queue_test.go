package federation

import (
	"testing"

	"warren/dataplane/broker/bridge"
	bt "warren/dataplane/broker/bridge/bridgetest"
)

func TestMessagesFollowConsumers(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.federate("q", "")
		up.Publish("", "q", "ab")
		here.Holds("q", "")
		_, leave := here.consume("q", 0)
		here.Holds("q", "ab")
		leave()
		up.Publish("", "q", "c")
		up.Holds("q", "c")
		here.is(bridge.Running, "")
	})
}

func TestConsumersAtTheUpstreamComeFirst(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.federate("q", "")
		here.consume("q", 0)
		up.consume("q", 3)
		up.Publish("", "q", "abcde")
		here.Holds("q", "de")
	})
}

// The link pauses when more than its prefetch waits here, until the queue is empty.
func TestSlowConsumer(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.federate("q", `,"prefetch-count":2`)
		here.consume("q", 1)
		up.Publish("", "q", "abcd")
		up.Publish("", "q", "ef")
		for range 3 {
			up.Holds("q", "ef")
			here.Get("q")
			bt.Settle()
		}
		here.Holds("q", "aef")
	})
}

func TestFullQueueDoesNotUseUpTheDeliveryLimit(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		up.Declare("full", bt.Limited(1))
		here.Declare("full", bt.Full(1))
		here.federate("full", "")
		deliveries, leave := here.consume("full", 1)
		here.Publish("", "full", "a")
		up.Publish("", "full", "bcdefgh")
		for range 4 {
			bt.Check(t, (<-deliveries).Ack(false))
			bt.Pass(2 * retry)
		}
		here.Holds("full", "ef")
		here.is(bridge.Blocked, "its queue is full")
		leave()
		for range 3 { // consumers that come and go send nothing back, either
			_, leave = here.consume("full", 1)
			leave()
		}
		for range 4 {
			here.Get("full")
			bt.Pass(2 * retry)
		}
		up.Holds("full", "")
		here.is(bridge.Running, "")
	})
}

// The link declares its queue at the upstream, and messages say how they got into it.
func TestQueueOfAnotherName(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.federate("q", `,"queue":"there"`)
		_, leave := here.consume("q", 0)
		up.Bind("there", "x", "#")
		up.Publish("x", "k", "a")
		leave()
		bt.Says(t, here.Get("q").Headers, "x-original-exchange:x x-original-routing-key:k x-received-from:[map[queue:there redelivered:false uri:amqp://]]")
	})
}

// Also a link that has nothing to do shows that its upstream is away.
func TestQueueLinkReconnects(t *testing.T) {
	for _, idle := range []bool{true, false} {
		withSites(t, func(t *testing.T, here, up *site) {
			if here.federate("q", ""); !idle {
				here.consume("q", 0)
			}
			up.Disconnect()
			here.is(bridge.Starting, "thrown out")
			up.Publish("", "q", "ab")
			bt.Pass(retry)
			here.consume("q", 0)
			here.Holds("q", "ab")
		})
	}
}

func TestDeletedQueues(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.federate("q", "")
		here.consume("q", 0)
		up.Delete("q")
		bt.Pass(2 * retry)
		up.Publish("", "q", "a")
		here.Holds("q", "a")
		here.Delete("q")
		up.Publish("", "q", "b")
		bt.Pass(2 * retry)
		here.is(bridge.Starting, "inspect queue 'q'")
		up.Holds("q", "b")
	})
}

func TestUpstreamRefusesTheQueue(t *testing.T) {
	withSites(t, func(t *testing.T, here, _ *site) {
		here.federate("q", `,"queue":"amq.reserved"`)
		here.is(bridge.Starting, "upstream: declare queue 'amq.reserved'")
	})
}
