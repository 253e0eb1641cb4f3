package federation

import (
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/metadata/base/must"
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

// The link pauses when no consumer has room, until the queue is empty and one has.
func TestSlowConsumer(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.federate("q", "")
		deliveries, _ := here.consume("q", 1)
		up.Publish("", "q", "abcd")
		up.Publish("", "q", "ef")
		for range 4 {
			up.Holds("q", "ef")
			must.Succeed(t, (<-deliveries).Ack(false))
			bt.Settle()
		}
		here.Holds("q", "ef")
	})
}

// Neither the other site's link nor a consumer without room is a reason to fetch messages.
func TestBothDirectionsComeToRest(t *testing.T) {
	for _, workers := range []int{1, 2} {
		withSites(t, func(t *testing.T, here, up *site) {
			here.federate("q", "")
			up.run(up.plan("q", `{"uri":"amqp://here@"}`, onlyU))
			crossings := func() uint64 { return here.jobs.Statuses(QueueLink)[0].Moved + up.jobs.Statuses(QueueLink)[0].Moved }
			up.Publish("", "q", "abcde")
			for _, s := range []*site{here, up}[:workers] {
				s.consume("q", 1)
			}
			bt.Pass(time.Minute)
			if got, want := crossings(), []uint64{5, 9}[workers-1]; got != want {
				t.Errorf("with %d workers, messages crossed %d times, want %d", workers, got, want)
			}
		})
	}
}

// A message that crosses a link again keeps one entry for it.
func TestVisitsAreCounted(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.federate("q", "")
		up.run(up.plan("q", `{"uri":"amqp://here@","queue":"q"}`, onlyU))
		up.Publish("", "q", "a")
		for _, s := range []*site{here, up, here} {
			_, leave := s.consume("q", 1)
			leave()
		}
		visits, _ := here.Get("q").Headers[receivedFrom].([]any)
		if len(visits) != 1 { // both links have the same address here
			t.Fatalf("visits: %v", visits)
		}
		bt.Says(t, visits[0], "visit-count:3")
	})
}

func TestUpstreamQueueIsDeclaredLikeTheOneHere(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		args := amqp.Table{"x-queue-type": "quorum", "x-dead-letter-exchange": "failed"}
		here.Declare("orders", args)
		here.federate("orders", "")
		if up.ID("orders") == 0 {
			t.Fatal("the link has not declared the queue")
		}
		up.Declare("orders", args)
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
			must.Succeed(t, (<-deliveries).Ack(false))
			bt.Pass(2 * retryDelay)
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
			bt.Pass(2 * retryDelay)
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
		bt.Says(t, here.Get("q").Headers, "x-original-exchange:x x-original-routing-key:k x-received-from:[map[queue:there redelivered:false uri:amqp:// visit-count:1]]")
	})
}

// Also a link that has nothing to do shows that its upstream is away.
func TestQueueLinkReconnects(t *testing.T) {
	for _, idle := range []bool{true, false} {
		withSites(t, func(t *testing.T, here, up *site) {
			here.federate("q", "")
			if !idle {
				here.consume("q", 0)
			}
			up.Disconnect()
			here.is(bridge.Terminated, "thrown out")
			up.Publish("", "q", "ab")
			bt.Pass(retryDelay)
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
		bt.Pass(2 * retryDelay)
		up.Publish("", "q", "a")
		here.Holds("q", "a")
		here.Delete("q")
		up.Publish("", "q", "b")
		bt.Pass(2 * retryDelay)
		here.is(bridge.Terminated, "inspect queue 'q'")
		up.Holds("q", "b")
	})
}

func TestUpstreamRefusesTheQueue(t *testing.T) {
	withSites(t, func(t *testing.T, here, _ *site) {
		here.federate("q", `,"queue":"amq.reserved"`)
		here.is(bridge.Terminated, "upstream: declare queue 'amq.reserved'")
	})
}

func TestCopiesAreNotRoutedAgain(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Declare("other", nil)
		here.federate("q", "")
		deliveries, _ := here.consume("q", 0)
		up.Do(func(ch *amqp.Channel) error {
			return ch.Publish("", "q", false, false, amqp.Publishing{Body: []byte("a"), Headers: amqp.Table{"CC": []any{"other"}}})
		})
		bt.Says(t, (<-deliveries).Headers, "x-original-cc:[other]")
		here.Holds("other", "")
	})
}
