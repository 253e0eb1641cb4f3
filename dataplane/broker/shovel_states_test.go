package broker

import (
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/state"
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
			must.Succeed(t, err)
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
			must.Succeed(t, c.ExchangeDeclare("x", "fanout", true, false, false, false, nil))
			setShovel(n, source+`,"src-exchange":"x"`)
			must.Succeed(t, c.ExchangeDelete("x", false, false))
			awaitStatus(t, n[0].shovelStatus, bridge.Blocked, "no exchange 'x'", 0)
			must.Succeed(t, c.ExchangeDeclare("x", "fanout", true, false, false, false, nil))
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

func TestShovelPassesItsUnroutableMessagesAfterItsSourceHasChangedMaster(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("ha.to", nil)
		must.Succeed(t, c.QueueBind("ha.to", "good", "amq.direct", false, nil))
		n[0].do(&state.SetParameter{
			Vhost: "/", Component: parameter.ComponentShovel, Name: "s",
			Value: `{"src-uri":"amqp://","src-queue":"ha.from","src-predeclared":true,"src-prefetch-count":2,` +
				`"dest-uri":"amqp://","dest-exchange":"amq.direct"}`,
		})
		runner := n[slices.IndexFunc(n, func(m *member) bool { return m.config.Node == n[0].shovelRecord().Runner.Node })]
		master := without(n, runner)[0]
		master.client().declare("ha.from", rabbit.Table{"x-single-active-consumer": true})
		c = runner.client()
		must.Succeed(t, c.QueueBind("ha.from", "#", "amq.topic", false, nil))
		c.publish("ha.from", "1", "2", "3")
		awaitStatus(t, runner.shovelStatus, bridge.Blocked, "cannot route 3", 0)
		stopAll(master)
		time.Sleep(10 * time.Second)
		must.Succeed(t, c.Publish("amq.topic", "good", false, false, rabbit.Publishing{Body: []byte("4")}))
		time.Sleep(10 * time.Second)
		c.empties("ha.to", "4")
	})
}
