//go:build ci

package broker

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestMQTTSharedSubscriptions(t *testing.T) {
	withMQTT(t, 3, "", func(t *testing.T, n []*member) {
		const filter = "$share/g/jobs/+"
		kept, clean := n[0].device(lasting("kept")).on(filter, 2), n[1].device(hello{}).on(filter, 0)
		audit, writer := n[2].device(hello{}).on("$share/audit/jobs/+", 1), n[2].device(hello{})
		writer.put(note("jobs/a", "1", 2), note("jobs/a", "2", 2))
		audit.gets("1", "2")
		if a, b := kept.rest(), clean.rest(); len(a) != 1 || len(b) != 1 || a[0].QoS != 1 || b[0].QoS != 0 {
			t.Fatalf("the members got %+v and %+v", a, b)
		}
		kept.leave()
		clean.off(filter)
		time.Sleep(time.Minute)
		writer.put(note("jobs/a", "while away", 1), note("$share", "no message of a subscription", 1))
		kept = n[1].device(lasting("kept")).isPresent(true)
		kept.gets("while away")
		kept.off(filter)
		audit.Close()
		until(t, "only the session's queue is left", func() bool { return slices.Equal(n[0].queueNames(), []string{"mqtt-subscription-keptqos1"}) })
	})
}

func TestMQTTSlowSubscriberLosesOnlyItsOwnMessages(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		slow, fast, writer := n[0].device(hello{}).on("a", 0), n[0].device(hello{}).on("a", 0), n[0].device(hello{})
		const rounds, each = 30, 500
		body := strings.Repeat("x", 100)
		for range rounds {
			for range each {
				writer.put(note("a", body, 0))
			}
			if got := len(fast.rest()); got != each {
				t.Fatalf("the fast subscriber got %d of %d", got, each)
			}
		}
		got, dropped := len(slow.rest()), int(n[0].DroppedQoS0.Load())
		if dropped == 0 || got+dropped != rounds*each {
			t.Errorf("of %d messages the slow subscriber got %d, and %d count as dropped", rounds*each, got, dropped)
		}
	})
}
