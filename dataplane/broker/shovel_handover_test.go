package broker

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

func awaitBlockedShovel(n []*member) (runner *member) {
	n[0].t.Helper()
	until(n[0].t, "the shovel is blocked", func() bool {
		runner = awaitShovel(n)
		return runner.shovelStatus().State == bridge.Blocked
	})
	return runner
}

func TestShovelWaitsForAStreamThatWasDeleted(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("events", streamArgs(nil)).declare("ha.to", nil)
		setShovel(n, sourceHere+`,"src-queue":"events","reconnect-delay":1`)
		c.publish("events", "1")
		c.empties("ha.to", "1")
		_, err := c.QueueDelete("events", false, false, false)
		must.Succeed(t, err)
		time.Sleep(10 * time.Second)
		c.declare("events", streamArgs(nil)).publish("events", "2")
		time.Sleep(10 * time.Second)
		c.empties("ha.to", "2")
	})
}

func TestShovelTakesItsMessagesAlongToAnotherSource(t *testing.T) {
	for name, tc := range map[string]struct {
		source string
		queues int
	}{
		"another address of the cluster": {sourceElsewhere + fromFanout, 1},
		"a queue":                        {sourceHere + `,"src-queue":"other"`, 0},
		"a queue's length":               {sourceHere + `,"src-queue":"other","src-delete-after":"queue-length"`, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 1, "", func(t *testing.T, n []*member) {
				c := n[0].client().declare("ha.to", roomForOne)
				setShovel(n, sourceHere+fromFanout)
				c.broadcast("1", "2", "3")
				setShovel(n, tc.source)
				time.Sleep(time.Minute)
				c.empties("ha.to", "1", "2", "3")
				until(t, "the old queue is gone", func() bool {
					now := n[0].queuesNamed("shovel: ")
					return len(now) == tc.queues && !slices.Contains(now, "shovel: s -> (local):/")
				})
			})
		})
	}
}

func TestShovelOfAQueuesLengthEndsAfterALoss(t *testing.T) {
	for kind, start := range map[string]string{"classic": "", "stream": `,"src-consumer-args":{"x-stream-offset":"first"}`} {
		inCluster(t, 1, "", func(t *testing.T, n []*member) {
			c := n[0].client().declare("from", rabbit.Table{"x-queue-type": kind}).declare("ha.to", nil)
			storeOnDisk(n, c, "from", 3)
			n[0].rot(1)
			setShovel(n, sourceHere+`,"src-queue":"from","src-delete-after":"queue-length"`+start)
			until(t, "the shovel has ended", func() bool { return n[0].shovelRecord() == nil })
			n[0].client().empties("ha.to", traceable(0), traceable(2))
		})
	}
}

func TestShovelBindsAnExchangeThatWasDeclaredAnew(t *testing.T) {
	for _, source := range []string{sourceHere, sourceElsewhere} {
		inCluster(t, 1, "", func(t *testing.T, n []*member) {
			c := n[0].client().declare("ha.to", roomForOne)
			must.Succeed(t, c.ExchangeDeclare("x", "fanout", true, false, false, false, nil))
			setShovel(n, source+`,"src-exchange":"x","src-prefetch-count":1`)
			for i := range 3 { // from the third on the shovel is blocked
				must.Succeed(t, c.ExchangeDelete("x", false, false))
				time.Sleep(time.Duration(i) * 10 * time.Second)
				must.Succeed(t, c.ExchangeDeclare("x", "fanout", true, false, false, false, nil))
				time.Sleep(7 * time.Second)
				must.Succeed(t, c.Publish("x", "", false, false, rabbit.Publishing{Body: fmt.Append(nil, i)}))
			}
			c.empties("ha.to", numbered(3)...)
		})
	}
}

func TestGetWithoutAcknowledgementRepeatsNothingAfterDamage(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		storeOnDisk(n, n[0].client().declare("ha", quorumArgs(nil)), "ha", 8)
		n = byRole(n, "ha")
		n[0].rot(4)
		c := n[0].client()
		for i := range 8 {
			if d, _, err := c.Get("ha", true); err != nil || string(d.Body) != traceable(i) {
				t.Fatalf("get %d: %q, %v", i, d.Body, err)
			}
			time.Sleep(time.Second) // a removal that has not passed the mirrors can be lost with its master, as an acknowledgement can
		}
	})
}

func TestShovelKeepsTransientMessagesThroughARestart(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("ha.to", quorumArgs(maps.Clone(roomForOne)))
		c.publish("ha.to", "in the way")
		setShovel(n, sourceHere+fromFanout)
		for _, body := range numbered(3) {
			confirm, err := c.PublishWithDeferredConfirm("amq.fanout", "", false, false, rabbit.Publishing{Body: []byte(body)})
			must.Succeed(t, err)
			next(t, confirm.Done())
		}
		awaitBlockedShovel(n)
		stopAll(n...)
		startAll(n...)
		c = n[0].client()
		for _, want := range append([]string{"in the way"}, numbered(3)...) {
			d := c.take("ha.to")
			must.Succeed(t, d.Ack(false))
			if string(d.Body) != want {
				t.Fatalf("got %q, want %q", d.Body, want)
			}
		}
	})
}

func TestShovelReadsAStreamThatHasLostItsLastMessage(t *testing.T) {
	for _, start := range []string{"first", "next"} {
		inCluster(t, 1, "", func(t *testing.T, n []*member) {
			storeOnDisk(n, n[0].client().declare("events", rabbit.Table{"x-queue-type": "stream"}), "events", 3)
			n[0].rot(2)
			c := n[0].client().declare("ha.to", nil)
			setShovel(n, sourceHere+`,"src-queue":"events","src-consumer-args":{"x-stream-offset":"`+start+`"}`)
			c.publish("events", "new")
			want := map[string][]string{"first": {traceable(0), traceable(1), "new"}, "next": {"new"}}
			c.empties("ha.to", want[start]...)
		})
	}
}

// A start that moves on with the time or the stream counts from the first attempt, also if that moves nothing.
func TestShovelKeepsARelativeStart(t *testing.T) {
	for start, want := range map[string][]string{"2s": {"1", "2"}, "last": {"old", "1", "2"}} {
		inCluster(t, 1, "", func(t *testing.T, n []*member) {
			c := n[0].client().declare("events", rabbit.Table{"x-queue-type": "stream"})
			c.publish("events", "older", "old")
			time.Sleep(time.Minute)
			n[0].do(&state.SetParameter{Vhost: "/", Component: parameter.ComponentShovel, Name: "s", Value: `{` + sourceHere +
				`,"src-queue":"events","src-consumer-args":{"x-stream-offset":"` + start + `"},` +
				`"dest-uri":"amqp://","dest-queue":"ha.to","dest-predeclared":true}`})
			time.Sleep(20 * time.Second)
			c.publish("events", "1", "2")
			time.Sleep(20 * time.Second)
			c.declare("ha.to", nil).empties("ha.to", want...)
		})
	}
}

func TestShovelFromANumberedOffsetRecognisesANewStream(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("events", streamArgs(nil)).declare("ha.to", nil)
		c.publish("events", "old")
		setShovel(n, sourceHere+`,"src-queue":"events","src-consumer-args":{"x-stream-offset":1}`)
		_, err := c.QueueDelete("events", false, false, false)
		must.Succeed(t, err)
		c.declare("events", streamArgs(nil)).publish("events", "1", "2")
		time.Sleep(10 * time.Second)
		c.empties("ha.to", "1", "2")
	})
}

func TestShovelMovesWhatItHoldsOfADeletedStream(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("events", streamArgs(nil)).declare("ha.to", roomForOne)
		setShovel(n, sourceHere+`,"src-queue":"events"`)
		c.publish("events", numbered(4)...)
		awaitBlockedShovel(n)
		synctest.Wait() // the second message blocks it, and the others may still be on their way
		_, err := c.QueueDelete("events", false, false, false)
		must.Succeed(t, err)
		c.empties("ha.to", numbered(4)...)
	})
}

func TestShovelReadsAnUnroutableMessageOfAStreamAgainAfterARestart(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("events", streamArgs(nil)).declare("ha.to", nil).declare("ha.late", nil)
		must.Succeed(t, c.QueueBind("events", "#", "amq.topic", false, nil))
		must.Succeed(t, c.QueueBind("ha.to", "good", "amq.direct", false, nil))
		for _, key := range []string{"late", "late", "late", "good"} {
			must.Succeed(t, c.Publish("amq.topic", key, false, false, rabbit.Publishing{Body: []byte(key)}))
		}
		n[0].do(&state.SetParameter{
			Vhost: "/", Component: parameter.ComponentShovel, Name: "s",
			Value: `{"src-uri":"amqp://","src-queue":"events","src-consumer-args":{"x-stream-offset":"first"},"src-prefetch-count":1,` +
				`"dest-uri":"amqp://","dest-exchange":"amq.direct"}`,
		})
		time.Sleep(10 * time.Second)
		c.empties("ha.to", "good")
		n[0].Jobs().Restart(awaitBlockedShovel(n).shovelStatus().Key)
		time.Sleep(10 * time.Second)
		must.Succeed(t, c.QueueBind("ha.late", "late", "amq.direct", false, nil))
		time.Sleep(10 * time.Second)
		c.empties("ha.late", "late", "late", "late")
		if at := n[0].shovelRecord().Position; at.Next != 4 {
			t.Errorf("the shovel is at %+v, want offset 4", at)
		}
	})
}

func TestShovelRefusesAQueueThatWasDeclaredInItsPlace(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		const buffer = "shovel: s -> (local):/"
		c := n[0].client().declare(buffer, rabbit.Table{"x-dead-letter-exchange": "amq.direct"})
		n[0].do(&state.SetParameter{
			Vhost: "/", Component: parameter.ComponentShovel, Name: "s",
			Value: `{"src-uri":"amqp://","src-exchange":"amq.fanout","dest-uri":"amqp://","dest-queue":"ha.to"}`,
		})
		until(t, "the shovel says why it fails", func() bool {
			return strings.Contains(fmt.Sprint(n[0].shovelStatus()), "another x-dead-letter-exchange")
		})
		_, err := c.QueueDelete(buffer, false, false, false)
		must.Succeed(t, err)
		until(t, "the shovel has bound a queue of its own", func() (bound bool) {
			n[0].View(func(s *state.State) { bound = len(s.BindingsFrom("/", "amq.fanout")) > 0 })
			return bound
		})
	})
}

func TestShovelKeepsItsOffsetWhenTheDefaultStartIsSpelledOut(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("events", streamArgs(nil)).declare("ha.to", roomForOne)
		source := sourceHere + `,"src-queue":"events","src-prefetch-count":1`
		setShovel(n, source)
		time.Sleep(5 * time.Second)
		c.publish("events", "1", "2", "3")
		awaitBlockedShovel(n)
		setShovel(n, source+`,"src-consumer-args":{"x-stream-offset":"next"}`)
		time.Sleep(10 * time.Second)
		c.empties("ha.to", "1", "2", "3")
	})
}

func TestShovelFromATableSaysThatItGetsNothing(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		n[0].device(hello{}).put(retained("topic", "kept", 1))
		n[0].do(&state.SetParameter{
			Vhost: "/", Component: parameter.ComponentShovel, Name: "s",
			Value: `{"src-uri":"amqp://","src-queue":"` + state.RetainedTable + `","dest-uri":"amqp://","dest-queue":"to"}`,
		})
		until(t, "the shovel names the cause", func() bool { return strings.Contains(n[0].shovelStatus().Reason, "takes no consumers") })
	})
}
