//go:build ci

package broker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

func TestStreamReadersGetPastDamage(t *testing.T) {
	const messages = 600
	for name, tc := range map[string]struct {
		nodes, reader int
		rotten        [][]int // by node, the master first
		lost          []int
	}{
		"on the master":        {nodes: 3, rotten: [][]int{{300}}},
		"on a mirror":          {nodes: 3, reader: 1, rotten: [][]int{nil, {300}}},
		"in each copy another": {nodes: 3, rotten: [][]int{{300}, {301}, {302}}},
		"in all copies":        {nodes: 3, reader: 2, rotten: [][]int{{300}, {300}, {300}}, lost: []int{300}},
		"in the only copy":     {nodes: 1, rotten: [][]int{{0, 300}}, lost: []int{0, 300}},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, tc.nodes, "", func(t *testing.T, n []*member) {
				storeOnDisk(n, n[0].client().declare("s", streamArgs(nil)), "s", messages)
				n = byRole(n, "s")
				for node, rotten := range tc.rotten {
					for _, i := range rotten {
						n[node].rot(i)
					}
				}
				var want []string
				for i := range messages {
					if !slices.Contains(tc.lost, i) {
						want = append(want, fmt.Sprintf("%d:%s", i, traceable(i)))
					}
				}
				reads(t, n[tc.reader].readStream(100, fromOffset("first")), want...)
				n[0].awaitMirrors("s", tc.nodes-1)
				for _, m := range n {
					reads(t, m.readStream(100, fromOffset("first")), want...)
				}
				if f := n[0].figuresOf("s"); f.Lost != uint64(len(tc.lost)) || f.LostMore {
					t.Errorf("%d messages count as lost, perhaps more: %t; want %d", f.Lost, f.LostMore, len(tc.lost))
				}
			})
		})
	}
}

func TestStreamReaderWaitsForASoundCopyThatRestarts(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		storeOnDisk(n, n[0].client().declare("s", streamArgs(nil)), "s", 3)
		stopAll(n[2])
		n[0].rot(1)
		n[1].rot(1)
		reader := n[0].readStream(9, fromOffset("first"))
		time.Sleep(10 * time.Second)
		startAll(n[2])
		reads(t, reader, "0:"+traceable(0), "1:"+traceable(1), "2:"+traceable(2))
	})
}

func TestShovelWaitsForTheCopyThatHasALostMessage(t *testing.T) {
	for _, source := range []string{sourceHere, sourceElsewhere} {
		inCluster(t, 3, "", func(t *testing.T, n []*member) {
			storeOnDisk(n, n[0].client().declare("s", streamArgs(nil)), "s", 4)
			stopAll(n[2])
			n[0].rot(1)
			n[1].rot(1)
			c := n[0].client().declare("ha.to", nil)
			setShovel(n[:2], source+`,"src-queue":"s","src-consumer-args":{"x-stream-offset":"first"}`)
			time.Sleep(2 * time.Minute)
			reads(t, n[0].readStream(9, fromOffset("first")), "0:"+traceable(0), "2:"+traceable(2)) // consumers have given up
			startAll(n[2])
			c.empties("ha.to", traceable(0), traceable(1), traceable(2), traceable(3))
		})
	}
}

// All copies find their damage when they are opened, so their reports cross.
func TestQueuesSurviveAStartWithDamageInAllCopies(t *testing.T) {
	for name, args := range map[string]rabbit.Table{"mirrored": nil, "quorum": quorumArgs(nil), "stream": streamArgs(nil)} {
		for _, emptied := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " emptied=", emptied), func(t *testing.T) {
				inCluster(t, 3, "", func(t *testing.T, n []*member) {
					c := n[0].client().declare("ha", args)
					n[0].awaitMirrors("ha", 2)
					for i := range 6 {
						c.publish("ha", traceable(i))
					}
					crashAll(n...)
					for i, m := range n {
						m.rot(i + 1)
					}
					if emptied { // the last to return cannot continue the queue
						startAll(n[:2]...)
						must.Succeed(t, n[2].disk.RemoveAll("/data/queues"))
						startAll(n[2])
					} else {
						startAll(n...)
					}
					n[0].awaitMirrors("ha", 2)
					until(t, "all messages are back", func() bool {
						f := n[0].figuresOf("ha")
						return f.Lost == 0 && !f.LostMore
					})
					page, err := n[0].Masters.Peek(t.Context(), n[0].queue("ha"), 0, 9, 100)
					if err != nil || len(page) != 6 {
						t.Errorf("the queue has %d messages, want 6 (%v)", len(page), err)
					}
				})
			})
		}
	}
}

// A copy that returns gives a queue what it had lost. The queue has run empty meanwhile.
func TestRecoveredMessageExpires(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		storeOnDisk(n, n[0].client().declare("q", quorumArgs(rabbit.Table{"x-message-ttl": 60_000})), "q", 3)
		stopAll(n[2])
		n[0].rot(1)
		n[1].rot(1)
		until(t, "the others have expired", func() bool {
			f := n[0].figuresOf("q")
			return f.Messages == 0 && f.Lost == 1
		})
		startAll(n[2])
		until(t, "the message is back and has expired", func() bool {
			f := n[0].figuresOf("q")
			return f.Messages == 0 && f.Lost == 0
		})
	})
}
