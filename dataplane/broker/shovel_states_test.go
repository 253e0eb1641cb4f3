package broker

import (
	"strings"
	"testing"
	"time"

	"warren/dataplane/broker/bridge"
)

func awaitStatus(t *testing.T, read func() bridge.Status, want, reason string, moved uint64) {
	t.Helper()
	var s bridge.Status
	for range 200 {
		s = read()
		if s.State == want && strings.Contains(s.Reason, reason) && s.Moved == moved {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatalf("it is %s (%s) and has moved %d, want %s (%s) and %d", s.State, s.Reason, s.Moved, want, reason, moved)
}

func TestShovelThatDropsMessagesSaysSo(t *testing.T) {
	for _, mode := range []string{"on-publish", "no-ack"} {
		inCluster(t, 1, "", func(t *testing.T, n []*member) {
			c := n[0].client().declare("ha.to", roomForOne)
			setShovel(n, sourceHere+fromFanout+`,"ack-mode":"`+mode+`"`)
			c.broadcast("1", "2", "3")
			time.Sleep(time.Minute)
			awaitStatus(t, n[0].shovelStatus, bridge.Blocked, "(2 so far): the destination's queue is full", 1)
			c.empties("ha.to", "1")
			c.broadcast("4")
			awaitStatus(t, n[0].shovelStatus, bridge.Running, "", 2)

			_, err := c.QueueDelete("ha.to", false, false, false)
			check(t, err)
			c.broadcast("5")
			awaitStatus(t, n[0].shovelStatus, bridge.Blocked, "(3 so far): the destination queue does not exist", 2)
			c.broadcast("6")
			awaitStatus(t, n[0].shovelStatus, bridge.Running, "", 3)
			c.empties("ha.to", "6")
		})
	}
}

func TestShovelWithoutItsSourceExchangeSaysSo(t *testing.T) {
	for _, source := range []string{sourceHere, sourceElsewhere} {
		inCluster(t, 1, "", func(t *testing.T, n []*member) {
			c := n[0].client()
			check(t, c.ExchangeDeclare("x", "fanout", true, false, false, false, nil))
			setShovel(n, source+`,"src-exchange":"x"`)
			check(t, c.ExchangeDelete("x", false, false))
			awaitStatus(t, n[0].shovelStatus, bridge.Blocked, "no exchange 'x'", 0)
			check(t, c.ExchangeDeclare("x", "fanout", true, false, false, false, nil))
			awaitStatus(t, n[0].shovelStatus, bridge.Running, "", 0)
		})
	}
}

func TestShovelIsBlockedWhileItsOldQueueIs(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("ha.to", roomForOne)
		setShovel(n, sourceHere+fromFanout)
		c.broadcast("1", "2")
		setShovel(n, sourceHere+`,"src-queue":"other"`)
		awaitStatus(t, n[0].shovelStatus, bridge.Blocked, "at an earlier source", 0)
		c.empties("ha.to", "1", "2")
		awaitStatus(t, n[0].shovelStatus, bridge.Running, "", 0)
	})
}
