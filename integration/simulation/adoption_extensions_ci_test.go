//go:build ci

package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/queue/selection"
)

// counts waits until the figures of a queue are as wanted.
func (n *Node) counts(queue string, ok func(info.Queue) bool) {
	n.c.t.Helper()
	n.c.await(time.Minute, "the figures are as wanted", func() error {
		return n.Ask(func(ctx context.Context, a admin.Node) error {
			all, err := admin.ListQueues.All(ctx, a, admin.QueueQuery{VHost: "/", Name: queue, Figures: true})
			if err == nil && !slices.ContainsFunc(all, ok) {
				err = fmt.Errorf("the queue is %+v", all)
			}
			return err
		})
	})
}

func (n *Node) holdsInAll(queue string, messages int) {
	n.c.t.Helper()
	n.counts(queue, func(q info.Queue) bool { return q.Messages == uint64(messages) })
}

func TestStagedWayBackTakesWhatIsPausedOrWaits(t *testing.T) {
	for _, messages := range []int{3, 1500} { // the long queues are copied ahead
		stageOn(t, 1, func(t *testing.T, c *Cluster) {
			n, old := c.Nodes[0], c.addFar(1).Nodes[0]
			must(t, old.Connect().Close())
			c.adopt()
			must(t, n.askToMove(admin.AdoptionChange{}))
			c.awaitHome()
			c.fill(n, "paused", messages)
			declareQueue(t, n.channel(), "placed", rabbit.Table{"x-queue-leader-locator": "balanced"})
			must(t, order(n, admin.PauseQueue, admin.ObjectName{VHost: "/", Name: "paused"}))
			ch := n.channel()
			declareQueue(t, ch, "retried", rabbit.Table{"x-delayed-retry-type": "all", "x-delayed-retry-min": 86_400_000, "x-delivery-limit": 3})
			publish(t, ch, "retried", 0, messages)
			for range messages {
				d, _, err := ch.Get("retried", false)
				must(t, err)
				must(t, d.Nack(false, true))
			}
			n.counts("retried", func(q info.Queue) bool { return q.MessagesDelayed == uint64(messages) })

			risks := []string{"paused", "retries", "arguments"}
			if err := n.askToMove(admin.AdoptionChange{Back: true}); !strings.HasSuffix(fmt.Sprint(err), "--accept "+strings.Join(risks, ",")) ||
				!strings.Contains(err.Error(), "placed (x-queue-leader-locator)") {
				t.Fatalf("without the risks: %v", err)
			}
			must(t, n.askToMove(admin.AdoptionChange{Back: true, Accept: risks}))
			if home := c.awaitHome(); home != info.HomeOld {
				t.Fatalf("the home is %s", home)
			}
			says(t, []string{fmt.Sprint(order(n, admin.PauseQueue, admin.ObjectName{VHost: "/", Name: "retried"}))}, "cannot pause")
			says(t, []string{fmt.Sprint(n.Ask(func(ctx context.Context, a admin.Node) error {
				_, err := admin.SearchMessages.All(ctx, a, selection.Search{VHost: "/", Queue: "paused"})
				return err
			}))}, "are in the old cluster")
			says(t, []string{fmt.Sprint(n.Ask(func(ctx context.Context, a admin.Node) error {
				_, err := admin.Peek.All(ctx, a, admin.PeekQuery{VHost: "/", Name: "paused", Count: 1})
				return err
			}))}, "are in the old cluster")
			old.holdsInAll("paused", messages)
			old.holdsInAll("retried", messages)
			for _, d := range old.takeAll("retried") {
				if count, kept := d.Headers["x-delivery-count"]; kept {
					t.Fatalf("message %s has kept the count %v", d.Body, count)
				}
			}
			declareQueue(t, old.channel(), "retried", rabbit.Table{"x-delayed-retry-type": "all", "x-delayed-retry-min": 86_400_000})
			says(t, []string{fmt.Sprint(n.askToMove(admin.AdoptionChange{}))}, "are paused in Warren")
		})
	}
}

func TestStagedSwitchPassesTheQuotaAndKeepsIt(t *testing.T) {
	for theirs, want := range map[string]string{`{"max-queues":8}`: `{"max-bytes":1000,"max-queues":8}`, `{}`: `{"max-bytes":1000}`} {
		stageOn(t, 1, func(t *testing.T, c *Cluster) {
			n, old := c.Nodes[0], c.addFar(1).Nodes[0]
			old.c.fill(old, "q", 5000)
			must(t, order(old, admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: `{"max-queues":9}`}))
			c.adopt()
			must(t, order(n, admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: `{"max-bytes":1000}`}))
			must(t, order(old, admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: theirs}))
			n.disk.setSpeed(Speed{Sync: alarmDelay / 4}) // so that the quota is noticed during the move
			must(t, n.askToMove(admin.AdoptionChange{}))
			c.awaitHome()
			n.holdsInAll("q", 5000)
			must(t, n.Ask(func(ctx context.Context, a admin.Node) error {
				got, err := admin.ListVHostLimits.All(ctx, a, admin.AccessQuery{VHost: "/"})
				if err == nil && (len(got) != 1 || got[0].Definition != want) {
					err = fmt.Errorf("the limits are %v, want %s", got, want)
				}
				return err
			}))
		})
	}
}
