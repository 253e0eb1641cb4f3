package broker

import (
	"testing"
	"time"

	azure "github.com/Azure/go-amqp"
	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// doubling are the keys of a policy under which a message waits for 1, 2 and 4 minutes, and then goes to "failed".
const doubling = `"delayed-retry-type":"all","delayed-retry-min":60000,"delayed-retry-max":600000,
	"delayed-retry-multiplier":2,"delivery-limit":3,"dead-letter-exchange":"","dead-letter-routing-key":"failed"`

const everywhere = `,"ha-mode":"all","ha-sync-mode":"automatic"`

func retryAfterAMinute(kind string) rabbit.Table {
	return rabbit.Table{"x-delayed-retry-type": kind, "x-delayed-retry-min": 60_000}
}

func (m *member) delayed(queue string) (f info.Figures) {
	m.t.Helper()
	time.Sleep(100 * time.Millisecond)
	_, err := m.Masters.Figures(m.t.Context(), []*state.Queue{m.queue(queue)}, func(_ *state.Queue, got info.Figures) error {
		f = got
		return nil
	})
	must.Succeed(m.t, err)
	return f
}

// comesAt waits for a delivery, which must come within a second of a time, after so many earlier ones.
func comesAt(t *testing.T, in <-chan rabbit.Delivery, at time.Time, before int64) (d rabbit.Delivery) {
	t.Helper()
	select {
	case d = <-in:
	case <-time.After(time.Until(at) + time.Second):
		t.Fatalf("delivery %d is late", before+1)
	}
	if count, _ := d.Headers["x-delivery-count"].(int64); time.Until(at) > time.Second || count != before {
		t.Fatalf("delivery %d comes %v before its time, with the count %d", before+1, time.Until(at), count)
	}
	return d
}

func TestRetryTypesInEachProtocol(t *testing.T) {
	withSTOMP(t, "", func(t *testing.T, m *member) {
		overLink := func(failed bool) func(string) {
			return func(q string) {
				c := m.linkClient()
				r := c.from("/queues/"+q, manualCredit)
				must.Succeed(t, r.IssueCredit(1))
				must.Succeed(t, r.ModifyMessage(c.ctx(), c.gets(r, "job"), &azure.ModifyMessageOptions{DeliveryFailed: failed}))
			}
		}
		for name, way := range map[string]struct {
			kind     string
			giveBack func(queue string)
		}{
			"nack":     {"returned", func(q string) { must.Succeed(t, m.client().take(q).Nack(false, true)) }},
			"reject":   {"failed", func(q string) { must.Succeed(t, m.client().take(q).Reject(true)) }},
			"close":    {"failed", func(q string) { c := m.client(); c.take(q); must.Succeed(t, c.Channel.Close()) }},
			"modified": {"returned", overLink(false)},
			"failure":  {"failed", overLink(true)},
			"stomp": {"returned", func(q string) {
				s := m.stomp().on("/amq/queue/"+q, "ack", "client")
				s.settle("NACK", s.gets("job")[0])
			}},
		} {
			for _, kind := range []string{"all", "failed", "returned", "disabled"} {
				q := name + "-" + kind
				m.client().declare(q, retryAfterAMinute(kind)).publish(q, "job")
				way.giveBack(q)
				if f := m.delayed(q); f.Messages != 1 || (f.MessagesDelayed == 1) != (kind == "all" || kind == way.kind) {
					t.Errorf("%s: %d of %d messages wait", q, f.MessagesDelayed, f.Messages)
				}
			}
		}
	})
}

func TestDrainCostsNoRetry(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("q", retryAfterAMinute("all"))
		c.publish("q", "job", "job")
		n[1].client().take("q")
		link := n[1].linkClient()
		link.gets(link.from("/queues/q", azure.ReceiverOptions{}), "job")
		must.Succeed(t, n[1].Maintenance.Drain(t.Context()))
		in := c.consume("q")
		comesAt(t, in, time.Now(), 0)
		comesAt(t, in, time.Now(), 0)
	})
}

func TestDrainTakesNoLastAttemptOfAQuorumQueue(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("q", map[string]any{"x-queue-type": "quorum", "x-delivery-limit": 0})
		c.publish("q", "job", "job")
		n[1].client().take("q")
		link := n[1].linkClient()
		link.gets(link.from("/queues/q", azure.ReceiverOptions{}), "job")
		must.Succeed(t, n[1].Maintenance.Drain(t.Context()))
		in := c.consume("q")
		must.Succeed(t, next(t, in).Reject(true))
		must.Succeed(t, next(t, in).Reject(true))
		c.publish("q", "later")
		if d := next(t, in); string(d.Body) != "later" {
			t.Errorf("%s has outlasted an attempt that failed", d.Body)
		}
	})
}

func delayStep(to string) rabbit.Table {
	return rabbit.Table{"x-message-ttl": 30_000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": to}
}

func TestCycleIsFoundAcrossNodesAndARestart(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		n[1].client().declare("second", delayStep("first"))
		n[0].client().declare("first", delayStep("second")).publish("first", "task")
		time.Sleep(31 * time.Second)
		stopAll(n...)
		startAll(n...)
		until(t, "the first round ends it", func() bool { return n[1].discards("second").Cycle == 1 })
	})
}

func TestKeptLetterNamesItsCycle(t *testing.T) {
	onLoggedNode(t, "", func(t *testing.T, n *member, log *recordedLog) {
		args := quorumArgs(delayStep("q"))
		args["x-dead-letter-strategy"], args["x-overflow"] = "at-least-once", "reject-publish"
		n.client().declare("q", args).publish("q", "task")
		until(t, "the log tells of the cycle", func() bool { return log.count("shows a cycle") == 1 })
		if log.count("routes them to no queue") > 0 {
			t.Error("the log blames the route")
		}
	})
}
