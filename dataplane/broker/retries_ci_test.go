//go:build ci

package broker

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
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
				func() { must.Succeed(t, n[0].Masters.Transfer(t.Context(), n[0].queue("jobs"), "rabbit@b")) },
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
				must.Succeed(t, d.Nack(false, true))
				event()
				d = comesAt(t, in, due, int64(i+1))
			}
			must.Succeed(t, d.Nack(false, true))
			if got := n[2].client().take("failed").Headers["x-first-death-reason"]; got != "delivery_limit" {
				t.Errorf("the message of a %s queue has died as %v", kind, got)
			}
		})
	}
}

// A worker publishes a task again with the x-death header that it got.
func TestRepublishedTaskIsNoCycle(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("work", nil).declare("long", delayStep("short")).declare("short", delayStep("work"))
		var headers rabbit.Table
		for round := range int64(3) {
			must.Succeed(t, c.Publish("", "long", false, false, rabbit.Publishing{Headers: headers}))
			headers = c.take("work").Headers
			count := headers["x-death"].([]any)[0].(rabbit.Table)["count"]
			if headers["x-first-death-queue"] != "long" || headers["x-last-death-queue"] != "short" || count != round+1 {
				t.Fatalf("the task has the headers %v", headers)
			}
		}
	})
}
