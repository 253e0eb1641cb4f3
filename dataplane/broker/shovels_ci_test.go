//go:build ci

package broker

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/must"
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

// A shovel holds no more bytes than its window while the destination is full, and moves everything in order afterwards.
func TestShovelWindowIsBoundedInBytes(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		const window = 2 << 20
		n[0].transfers.SetLimit(4 * window)
		c := n[0].client().declare("from", nil).declare("ha.to", roomForOne)
		var bodies []string
		for i := range 24 {
			bodies = append(bodies, fmt.Sprint(i, strings.Repeat(" ", 256<<10)))
		}
		c.publish("from", bodies...)
		setShovel(n, sourceHere+`,"src-queue":"from"`)
		time.Sleep(5 * time.Minute)
		if held := n[0].transfers.Used(); held > window || held < window/2 || window > amqpclient.MaxWindow {
			t.Errorf("the shovel holds %d bytes, and its window has %d", held, window)
		}
		for i := range bodies {
			d := c.take("ha.to")
			must.Succeed(t, d.Ack(false))
			if string(d.Body) != bodies[i] {
				t.Fatalf("message %d is %.3q", i, d.Body)
			}
		}
		until(t, "the shovel holds nothing", func() bool { return n[0].transfers.Used() == 0 })
	})
}
