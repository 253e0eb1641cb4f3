//go:build ci

package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	azure "github.com/Azure/go-amqp"
	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

func TestAMQP10CreditHoldsThroughAFailover(t *testing.T) {
	for _, kind := range []string{"classic", "quorum", "stream"} {
		inCluster(t, 3, "", func(t *testing.T, n []*member) {
			n[0].client().declare("ha", rabbit.Table{"x-queue-type": kind})
			n[0].awaitMirrors("ha", 2)
			c, options := n[1].linkClient(), manualCredit
			if kind == "stream" {
				options.Filters = []azure.LinkFilter{fromTheStart}
			}
			s, r := c.to("/queues/ha"), c.from("/queues/ha", options)
			must.Succeed(t, r.IssueCredit(3))
			c.put(s, "1", "2")
			c.gets(r, "1", "2")
			n[0].cutOff()
			c.put(s, "3", "4", "5")
			c.gets(r, "3")
			time.Sleep(time.Second)
			if q, err := n[2].client().QueueDeclarePassive("ha", true, false, false, false, nil); kind != "stream" && q.Messages != 2 {
				t.Errorf("%s: %d messages are left for other consumers, %v", kind, q.Messages, err)
			}
			must.Succeed(t, r.IssueCredit(10))
			c.gets(r, "4", "5")
			must.Succeed(t, r.DrainCredit(c.ctx(), nil))
			c.put(s, "6")
			time.Sleep(time.Second)
			if r.Prefetched() != nil {
				t.Errorf("%s: a message comes after a drain", kind)
			}
			must.Succeed(t, r.IssueCredit(1))
			c.gets(r, "6")
		})
	}
}

func TestAMQP10BlockedLinkStopsNoOther(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].client().declare("stuck", rabbit.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 1})
		n[1].client().declare("free", nil)
		c := n[1].linkClient()
		stuck, free, r := c.to("/queues/stuck"), c.to("/queues/free"), c.from("/queues/free", azure.ReceiverOptions{})
		stopAll(n[0])
		var bodies []string
		for i := range 200 {
			bodies = append(bodies, fmt.Sprint(i, strings.Repeat(".", 128<<10)))
		}
		receipts, ctx := make(chan azure.SendReceipt, len(bodies)), c.ctx()
		go func() {
			for _, body := range bodies {
				if receipt, err := stuck.SendWithReceipt(ctx, durable(body), nil); err == nil {
					receipts <- receipt
				}
			}
		}()
		time.Sleep(5 * time.Second)
		if len(receipts) == len(bodies) {
			t.Fatal("the link is not held back")
		}
		c.put(free, "passes")
		c.gets(r, "passes")
		startAll(n[0])
		for range bodies {
			receipt := next(t, receipts)
			if state, err := receipt.Wait(ctx); fmt.Sprint(state) != "StateAccepted{}" {
				t.Fatalf("the outcome is %v, %v", state, err)
			}
		}
		c.gets(c.from("/queues/stuck", azure.ReceiverOptions{Credit: 200}), bodies...)
		if held := n[1].Alarms.Pools.Incoming.Used(); held != 0 {
			t.Errorf("%d bytes stay counted", held)
		}
	})
}
