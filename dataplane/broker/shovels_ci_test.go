//go:build ci

package broker

import (
	"strconv"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// The next node goes on at the offset of the one before, also if that has not seen a message.
func TestShovelFromAStreamKeepsItsPosition(t *testing.T) {
	for _, start := range []string{"", `,"src-consumer-args":{"x-stream-offset":"first"}`} {
		inCluster(t, 3, "", func(t *testing.T, n []*member) {
			c := n[0].client().declare("events", rabbit.Table{"x-queue-type": "stream"}).declare("ha.to", nil)
			c.publish("events", "0")
			setShovel(n, sourceHere+`,"src-queue":"events"`+start)
			if start != "" {
				c.empties("ha.to", "0")
			}
			for round, leave := range []func(*member) (back func()){
				(*member).cutOff,
				func(m *member) func() { stopAll(m); return func() { startAll(m) } },
			} {
				time.Sleep(2 * time.Second)
				runner := awaitShovel(n)
				others := without(n, runner)
				back := leave(runner)
				c, body := others[0].client(), strconv.Itoa(round+1)
				c.publish("events", body)
				c.empties("ha.to", body)
				back()
				time.Sleep(time.Minute)
			}
		})
	}
}
