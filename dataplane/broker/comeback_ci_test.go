//go:build ci

package broker

import (
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// Each rule of a queue applies to a message that comes back.
func TestRecoveredMessageMeetsTheRulesOfItsQueue(t *testing.T) {
	for name, tc := range map[string]struct {
		args       rabbit.Table
		kept, dead []int
	}{
		"priority":     {args: rabbit.Table{"x-max-priority": 3}, kept: []int{1, 2, 3, 4}},
		"length limit": {args: rabbit.Table{"x-max-length": 3}, kept: []int{2, 3, 4}, dead: []int{1}},
		"time to live": {args: rabbit.Table{"x-message-ttl": 60_000}, dead: []int{2, 3, 4, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, "", func(t *testing.T, n []*member) {
				tc.args["x-dead-letter-exchange"], tc.args["x-dead-letter-routing-key"] = "", "dead"
				storeOnDisk(n, n[0].client().declare("dead", quorumArgs(nil)).declare("ha", tc.args), "ha", 3)
				loseUntilLastReturns(n, 1)
				c := n[0].client()
				must.Succeed(t, c.take("ha").Ack(false))
				c.publish("ha", traceable(3), traceable(4))
				time.Sleep(2 * time.Minute)
				startAll(n[2])
				n[0].awaitMirrors("ha", 2)
				for queue, numbers := range map[string][]int{"ha": tc.kept, "dead": tc.dead} {
					var want []string
					for _, i := range numbers {
						want = append(want, traceable(i))
					}
					c.empties(queue, want...)
				}
			})
		})
	}
}

func TestOldQueueStaysWhileACopyMayHaveItsMessages(t *testing.T) {
	setUpstream := func(n []*member, rest string) {
		n[0].do(&state.SetParameter{
			Vhost: "/", Component: parameter.ComponentUpstream, Name: "u", Value: `{"uri":"amqp://","prefetch-count":1,` + rest + `}`,
		})
	}
	for name, edit := range map[string]func([]*member){
		"shovel: ":                   func(n []*member) { setShovel(n, sourceHere+`,"src-queue":"other"`) },
		"federation: other exchange": func(n []*member) { setUpstream(n, `"exchange":"amq.topic"`) },
		"federation: other settings": func(n []*member) { setUpstream(n, `"exchange":"amq.fanout","expires":86400000`) },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, "", func(t *testing.T, n []*member) {
				n[0].policy("^(ha|federation)", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
				c := n[0].client().declare("ha.to", roomForOne)
				prefix, _, _ := strings.Cut(name, " ")
				if prefix == "shovel:" {
					setShovel(n, sourceHere+fromFanout)
				} else {
					federateFanout(t, n, c)
				}
				old := n[0].queuesNamed(prefix)[0]
				n[0].awaitMirrors(old, 2)
				id := n[0].queue(old).ID
				c.broadcast("1", "2", traceable(0), "3")
				time.Sleep(5 * time.Second)
				loseUntilLastReturns(n, 0)
				time.Sleep(30 * time.Second)
				edit(n[:2])
				c = n[0].client()
				c.empties("ha.to", "1", "2", "3")
				time.Sleep(time.Minute)
				startAll(n[2])
				c.empties("ha.to", traceable(0))
				until(t, "the old queue is gone", func() (gone bool) {
					n[0].View(func(s *state.State) {
						_, exists := s.QueueByID(id)
						gone = !exists
					})
					return gone
				})
			})
		})
	}
}

func TestShovelOfAQueuesLengthWaitsForTheCopyThatHasALostMessage(t *testing.T) {
	for kind, tc := range map[string]struct {
		start string
		order []int
	}{
		"quorum": {"", []int{0, 2, 3, 1}},
		"stream": {`,"src-consumer-args":{"x-stream-offset":"first"}`, []int{0, 1, 2, 3}},
	} {
		t.Run(kind, func(t *testing.T) {
			inCluster(t, 3, "", func(t *testing.T, n []*member) {
				storeOnDisk(n, n[0].client().declare("from", rabbit.Table{"x-queue-type": kind}), "from", 4)
				loseUntilLastReturns(n, 1)
				c := n[0].client().declare("ha.to", nil)
				setShovel(n[:2], sourceHere+`,"src-queue":"from","src-delete-after":"queue-length"`+tc.start)
				time.Sleep(3 * time.Second)
				if s := awaitShovel(n[:2]).shovelStatus(); kind != "stream" && s.State != bridge.Blocked {
					t.Errorf("the shovel is %s", s.State)
				}
				startAll(n[2])
				until(t, "the shovel has ended", func() bool { return n[0].shovelRecord() == nil })
				var want []string
				for _, i := range tc.order {
					want = append(want, traceable(i))
				}
				c.empties("ha.to", want...)
			})
		})
	}
}

func TestRecoveredDelayedMessageIsDelivered(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declareDelayed().declare("q", quorumArgs(nil))
		must.Succeed(t, c.QueueBind("q", "k", "later", false, nil))
		n[0].policy("^amq", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
		n[0].awaitMirrors(waitingQueue, 2)
		c.delay("k", traceable(0), traceable(1), traceable(2))
		loseUntilLastReturns(n, 1)
		time.Sleep(time.Minute)
		c = n[0].client()
		c.empties("q", traceable(0), traceable(2))
		startAll(n[2])
		c.empties("q", traceable(1))
	})
}

func TestQueueThatAwaitsALostMessageIsNotEmpty(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		storeOnDisk(n, n[0].client().declare("ha", nil), "ha", 3)
		loseUntilLastReturns(n, 1)
		n[0].client().empties("ha", traceable(0), traceable(2))
		_, err := n[0].client().QueueDelete("ha", false, true, false)
		fails(t, err, "may get lost messages back")
		startAll(n[2])
		n[0].client().empties("ha", traceable(1))
		_, err = n[0].client().QueueDelete("ha", false, true, false)
		must.Succeed(t, err)
	})
}
