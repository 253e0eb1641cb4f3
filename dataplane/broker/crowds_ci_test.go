//go:build ci

package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren/dataplane/base/memory"
	"warren/dataplane/broker/brokertest/slowclients"
	"warren/metadata/base/must"
)

func TestCrowdsThatDoNotRead(t *testing.T) {
	for _, kind := range slowclients.Kinds {
		for _, nodes := range []int{1, 2} {
			t.Run(fmt.Sprint(kind.Name, " on ", nodes), func(t *testing.T) {
				t.Parallel()
				inCluster(t, nodes, allPorts, func(t *testing.T, n []*member) {
					at, reads := n[nodes-1], nodes == 1 || kind.Name != "classic" && kind.Name != "retained"
					large := at.Alarms.Pools.Large
					large.SetLimit(beyondBuffers / 2)
					crowd := crowdAt(at, n[0], 2, beyondBuffers)
					defer crowd.Leave()
					must.Succeed(t, crowd.Gather(testContext(t), []slowclients.Kind{kind}))
					time.Sleep(3 * time.Second)
					if large.Full() || at.Alarms.Pager.Spooled() == 0 {
						t.Errorf("the pool stands at %+v, and %d bytes are spooled", large.Usage(), at.Alarms.Pager.Spooled())
					}
					if reads { // the others leave without their messages
						must.Succeed(t, crowd.Read(testContext(t), false))
					}
					crowd.Leave()
					for _, m := range n {
						m.holdsNothing()
					}
				})
			})
		}
	}
}

// Without a spool the crowd keeps its room. Then the queues keep their messages, and small ones pass.
func TestCrowdWaitsWhereTheDiskIsFull(t *testing.T) {
	for _, nodes := range []int{1, 2} {
		inCluster(t, nodes, allPorts, func(t *testing.T, n []*member) {
			at := n[nodes-1]
			at.withoutSpool()
			pools := at.Alarms.Pools
			pools.Large.SetLimit(beyondBuffers / 2)
			crowd := crowdAt(at, n[0], 6, beyondBuffers)
			defer crowd.Leave()
			quick := n[0].client().declare("small", nil)
			must.Succeed(t, crowd.Gather(testContext(t), slowclients.Kinds[:1]))
			time.Sleep(3 * time.Second)
			q, err := quick.QueueDeclarePassive("classic", true, false, false, false, nil)
			must.Succeed(t, err)
			u := pools.Large.Usage()
			if q.Messages < 4 || u.Used > 2*beyondBuffers+4096 || len(u.Waiters) != 1 {
				t.Errorf("%d messages are ready, and the pool stands at %+v", q.Messages, u)
			}
			if at.Alarms.Plan().SpoolFault == nil {
				t.Error("the doctor is not told why deliveries wait")
			}

			pools.Small.Add(pools.Small.Limit()) // as by a crowd of another kind
			deliveries := at.client().consume("small")
			for i := range 5 {
				quick.publish("small", fmt.Sprint(i))
				next(t, deliveries)
			}
			quick.publish("small", strings.Repeat("x", 2*memory.ConsumerAllowance))
			time.Sleep(time.Second)
			if nodes == 1 && pools.Small.Usage().Waiting == 0 {
				t.Error("a message beyond the allowance does not wait")
			}
			pools.Small.Release(pools.Small.Limit())
			next(t, deliveries)

			must.Succeed(t, crowd.Read(testContext(t), true))
			at.holdsNothing()
			must.Succeed(t, at.Alarms.Plan().SpoolFault)
		})
	}
}

// Room that a queue holds or waits for comes back, whatever becomes of the queue.
func TestCrowdOutlivesItsQueue(t *testing.T) {
	for name, event := range map[string]func(*testing.T, []*member, *slowclients.Crowd){
		"deleted": func(t *testing.T, n []*member, _ *slowclients.Crowd) {
			_, err := n[1].client().QueueDelete("ha.classic", false, false, false)
			must.Succeed(t, err)
		},
		"master stopped": func(t *testing.T, n []*member, c *slowclients.Crowd) {
			stopAll(n[0])
			must.Succeed(t, c.Read(testContext(t), true))
		},
		"master cut off": func(t *testing.T, n []*member, _ *slowclients.Crowd) {
			defer n[0].cutOff()()
			time.Sleep(time.Minute)
		},
	} {
		for at := range 2 {
			if at == 0 && name == "master stopped" {
				continue // its clients go with it
			}
			t.Run(fmt.Sprint(name, " with the crowd on node ", at), func(t *testing.T) {
				t.Parallel()
				inCluster(t, 3, "", func(t *testing.T, n []*member) {
					n[at].withoutSpool()
					n[at].Alarms.Pools.Large.SetLimit(1)
					n[0].Alarms.Pools.Forwarded.SetLimit(1)
					crowd := crowdAt(n[at], n[0], 5, beyondBuffers)
					defer crowd.Leave()
					crowd.Name = "ha."
					must.Succeed(t, crowd.Gather(testContext(t), slowclients.Kinds[:1]))
					time.Sleep(time.Second)
					if n[at].Alarms.Pools.Large.Usage().Waiting != 1 {
						t.Errorf("the pool stands at %+v", n[at].Alarms.Pools.Large.Usage())
					}
					event(t, n, crowd)
					crowd.Leave()
					for _, m := range n {
						if m.Node != nil {
							m.holdsNothing()
						}
					}
				})
			})
		}
	}
}
