//go:build ci

package broker

import (
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

func TestBlockedShovelsKeepLargeMessagesOutOfMemory(t *testing.T) {
	const size, blocked = 500 << 10, 4
	large := func(name string) string { return name + strings.Repeat(" ", size) }
	for name, tc := range map[string]struct {
		args rabbit.Table
		ends string
	}{
		"queue":  {quorumArgs(rabbit.Table{"x-delivery-limit": 0}), sourceHere + `,"dest-uri":"amqp://"`},
		"stream": {streamArgs(nil), sourceHere + `,"dest-uri":"amqp://","src-consumer-args":{"x-stream-offset":"first"}`},
		"remote": {nil, sourceElsewhere + `,"dest-uri":"amqp://guest:guest@a"`},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 1, "", func(t *testing.T, n []*member) {
				n[0].transfers.SetLimit(smallPool)
				c := n[0].client().declare("full", roomForOne).declare("free", nil).declare("healthy", tc.args)
				c.publish("full", "in the way")
				left := map[string]bool{"in the way": true}
				for _, name := range numbered(blocked) {
					c.declare(name, tc.args).publish(name, large(name))
					left[large(name)] = true
					n[0].shovelBetween(name, "full", tc.ends)
				}
				if most := n[0].mostHeld(20 * time.Second); most >= 2*size {
					t.Errorf("blocked shovels hold %d bytes in memory", most)
				}
				n[0].shovelBetween("healthy", "free", tc.ends)
				began := time.Now()
				for _, name := range numbered(3) {
					c.publish("healthy", large(name))
					if d := c.take("free"); d.Ack(false) != nil || string(d.Body) != large(name) {
						t.Fatalf("the healthy shovel has moved %.12q, want message %s", d.Body, name)
					}
				}
				if took := time.Since(began); took > 4*time.Second {
					t.Errorf("the healthy shovel took %v", took)
				}
				for len(left) > 0 {
					d := c.take("full")
					must.Succeed(t, d.Ack(false))
					if !left[string(d.Body)] {
						t.Fatalf("got %.12q twice, or changed", d.Body)
					}
					delete(left, string(d.Body))
				}
				until(t, "the windows are empty", func() bool { return n[0].transfers.Used() == 0 })
			})
		})
	}
}

// What a source on this node has delivered, and the shovel has not read, is in this node's memory.
func TestBlockedShovelLeavesFurtherMessagesInTheirQueue(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		n[0].transfers.SetLimit(smallPool)
		c := n[0].client().declare("full", roomForOne).declare("from", nil)
		c.publish("full", "in the way")
		large := strings.Repeat(" ", 5<<20)
		c.publish("from", "1"+large, "2"+large)
		n[0].shovelBetween("from", "full", sourceHere+`,"dest-uri":"amqp://"`)
		time.Sleep(time.Second / 4)
		if f := n[0].figuresOf("from"); f.MessagesReady != 1 {
			t.Errorf("%d messages are ready, want 1", f.MessagesReady)
		}
		for _, want := range []string{"in the way", "1" + large, "2" + large} {
			if d := c.take("full"); d.Ack(false) != nil || string(d.Body) != want {
				t.Fatalf("got %.12q, want %.12q", d.Body, want)
			}
		}
	})
}
