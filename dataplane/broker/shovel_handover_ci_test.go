//go:build ci

package broker

import (
	"fmt"
	"maps"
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

func TestBlockedShovelUsesUpNoAttempts(t *testing.T) {
	withComputers(t, 3, "", func(t *testing.T, n []*member) {
		startAll(n...)
		c := n[0].client().declare("ha", quorumArgs(rabbit.Table{"x-delivery-limit": 0}))
		c.declare("ha.to", quorumArgs(maps.Clone(roomForOne)))
		c.publish("ha.to", "in the way")
		c.publish("ha", numbered(5)...)
		setShovel(n, sourceHere+`,"src-queue":"ha"`)
		for _, event := range []func(runner *member){
			func(m *member) { m.Jobs().Restart(bridge.Key{Kind: parameter.ComponentShovel, VHost: "/", Name: "s"}) },
			func(m *member) { m.moveMaster("ha", byRole(n, "ha")[1]) },
			func(m *member) { stopAll(m); startAll(m) },
			func(m *member) { heal := m.cutOff(); time.Sleep(20 * time.Second); heal() },
			func(*member) { stopAll(n...); startAll(n...) },
		} {
			event(awaitBlockedShovel(n))
			time.Sleep(20 * time.Second)
		}
		n[0].do(&state.ClearParameter{Vhost: "/", Component: parameter.ComponentShovel, Name: "s"})
		time.Sleep(10 * time.Second)
		c = n[0].client()
		for _, want := range numbered(5) {
			d := c.take("ha")
			if count := d.Headers["x-delivery-count"]; string(d.Body) != want || (count != nil && count != int64(0)) {
				t.Fatalf("got %q with the delivery count %v, want %q", d.Body, count, want)
			}
		}
	})
}

// The messages that a shovel holds may be what the memory alarm is about, so the alarm must not keep it from publishing them.
func TestShovelEmptiesItselfDuringAMemoryAlarm(t *testing.T) {
	for _, source := range []string{sourceHere, sourceElsewhere} {
		inCluster(t, 1, "vm_memory_high_watermark.absolute = 40MiB", func(t *testing.T, n []*member) {
			n[0].transfers.SetLimit(8 << 20)
			c := n[0].client().declare("from", nil).declare("ha.to", roomForOne)
			large := func(i int) string { return fmt.Sprint(i, strings.Repeat(" ", 3<<20)) }
			c.publish("ha.to", "in the way")
			c.publish("from", large(1), large(2))
			setShovel(n, source+`,"src-queue":"from"`)
			awaitBlockedShovel(n)
			n[0].memory.Store(2 << 30)
			until(t, "there is an alarm", n[0].shortOfMemory)
			takes := func(want string) {
				t.Helper()
				if d := c.take("ha.to"); d.Ack(false) != nil || string(d.Body) != want {
					t.Fatalf("got %.12q, want %.12q", d.Body, want)
				}
			}
			takes("in the way")
			takes(large(1))
			if source == sourceElsewhere {
				until(t, "the shovel says why it waits", func() bool { return strings.Contains(n[0].shovelStatus().Reason, "this node is low on memory") })
				c.empties("ha.to")
				n[0].memory.Store(0)
			}
			takes(large(2))
		})
	}
}

func TestShovelRepeatsWhatItsDestinationHadNotConfirmedWhenItWasDeleted(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		setShovel(n, `"src-queue":"from","src-uri":"amqp://"`)
		runner := awaitShovel(n)
		c := runner.client()
		time.Sleep(5 * time.Second)
		silent := slices.IndexFunc(n, func(m *member) bool { return m != runner && !m.meta.IsLeader() })
		n[silent].cutOff()      // so the destination waits for its mirror
		time.Sleep(time.Second) // until that node's promise has run out, and delays no deletion
		c.publish("from", "m")
		time.Sleep(100 * time.Millisecond)
		_, err := c.QueueDelete("ha.to", false, false, false)
		must.Succeed(t, err)
		time.Sleep(time.Minute)
		c.empties("ha.to", "m")
	})
}
