package broker

import (
	"testing"
	"time"

	"warren/metadata/base/must"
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

func TestQueueWhoseLettersWaitIsNotEmpty(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[2].client().declare("alone", nil)
		c := n[0].client().declare("q", map[string]any{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "alone"})
		c.publish("q", "waits")
		stopAll(n[2])
		must.Succeed(t, c.take("q").Reject(false))
		_, err := c.QueueDelete("q", false, true, false)
		fails(t, err, "not empty")
		startAll(n[2])
		c = n[0].client()
		c.empties("alone", "waits")
		c.publish("q", "is on its way")
		must.Succeed(t, c.take("q").Reject(false))
		_, err = c.QueueDelete("q", false, true, false)
		must.Succeed(t, err)
		c.empties("alone", "is on its way")
	})
}
