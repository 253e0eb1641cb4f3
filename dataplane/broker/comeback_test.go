package broker

import (
	"testing"
	"time"
)

func TestShovelSkipsNothingAfterARenameAndAnotherAddress(t *testing.T) {
	for name, tc := range map[string]struct {
		start string
		want  []string
		log   string
	}{
		"from the end":   {"next", []string{"2", "3", "4"}, "shovel keeps its offset"},
		"from the last":  {"last", []string{"2", "3", "4"}, "shovel keeps its offset"},
		"from the first": {"first", []string{"1", "2", "3", "4"}, "shovel may copy messages of its stream again"},
	} {
		t.Run(name, func(t *testing.T) {
			onLoggedNode(t, "", func(t *testing.T, m *member, log *recordedLog) {
				n, c := []*member{m}, m.client().declare("events", streamArgs(nil)).declare("ha.to", roomForOne)
				rest := `,"src-queue":"events","src-prefetch-count":1,"src-consumer-args":{"x-stream-offset":"` + tc.start + `"}`
				setShovel(n, sourceHere+rest)
				c.publish("events", "1", "2", "3", "4")
				awaitBlockedShovel(n)
				m.rename("other")
				setShovel(n, sourceElsewhere+rest)
				time.Sleep(20 * time.Second)
				c.empties("ha.to", append([]string{"1"}, tc.want...)...)
				if got := log.count(tc.log); got != 1 {
					t.Errorf("the log says %q %d times", tc.log, got)
				}
			})
		})
	}
}

// loseUntilLastReturns leaves two nodes running whose disks have lost a message. The third has it, and is stopped.
func loseUntilLastReturns(n []*member, message int) {
	stopAll(n[2])
	stopAll(n[:2]...)
	n[0].rot(message)
	n[1].rot(message)
	startAll(n[:2]...)
}

func TestRecoveredDelayedMessageIsDelivered(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declareDelayed().declare("q", quorumArgs(nil))
		check(t, c.QueueBind("q", "k", "later", false, nil))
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
		check(t, err)
	})
}

func TestQueueWhoseLettersWaitIsNotEmpty(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[2].client().declare("alone", nil)
		c := n[0].client().declare("q", map[string]any{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "alone"})
		c.publish("q", "waits")
		stopAll(n[2])
		check(t, c.take("q").Reject(false))
		_, err := c.QueueDelete("q", false, true, false)
		fails(t, err, "not empty")
		startAll(n[2])
		c = n[0].client()
		c.empties("alone", "waits")
		c.publish("q", "is on its way")
		check(t, c.take("q").Reject(false))
		_, err = c.QueueDelete("q", false, true, false)
		check(t, err)
		c.empties("alone", "is on its way")
	})
}
