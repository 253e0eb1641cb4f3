//go:build ci

package broker

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

func TestRetriesKeepTheirTimes(t *testing.T) {
	for kind, keys := range map[string]string{"classic": doubling + everywhere, "quorum": doubling} {
		inCluster(t, 3, "", func(t *testing.T, n []*member) {
			n[0].policy("^jobs", "{"+keys+"}")
			n[2].client().declare("failed", nil)
			n[0].client().declare("jobs", rabbit.Table{"x-queue-type": kind}).publish("jobs", "job")
			n[0].awaitMirrors("jobs", 2)
			in := n[2].client().consume("jobs")
			d := next(t, in)
			for i, event := range []func(){
				func() { check(t, n[0].Masters.Transfer(t.Context(), n[0].queue("jobs"), "rabbit@b")) },
				func() {
					time.Sleep(time.Second)
					heal := n[1].cutOff()
					until(t, "there is a new master", func() bool { return n[2].queue("jobs").Master != "rabbit@b" })
					heal()
				},
				func() {
					time.Sleep(time.Second)
					stopAll(n...)
					startAll(n...)
					in = n[2].client().consume("jobs")
				},
			} {
				due := time.Now().Add(time.Minute << i)
				check(t, d.Nack(false, true))
				event()
				d = comesAt(t, in, due, int64(i+1))
			}
			check(t, d.Nack(false, true))
			if got := n[2].client().take("failed").Headers["x-first-death-reason"]; got != "delivery_limit" {
				t.Errorf("the message of a %s queue has died as %v", kind, got)
			}
		})
	}
}
