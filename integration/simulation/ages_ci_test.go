//go:build ci

package simulation

import (
	"context"
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// figuresOf are not Known while the node or the queue's master does not answer.
func (n *Node) figuresOf(queue string) (f info.Figures) {
	_ = n.Ask(func(ctx context.Context, node admin.Node) error {
		return admin.DescribeQueues.Each(ctx, node, []admin.QueueName{{VHost: "/", Name: queue}}, func(q info.Queue) error {
			f = q.Figures
			return nil
		})
	})
	return f
}

func TestStagedAgeSurvivesJoinsFailoversAndRestarts(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		n.putPolicy("all", ".", 0, `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
		c.fill(n, "q", 0)
		n.seesInSync(2)
		must(t, c.Nodes[1].Stop())
		ch := n.channel()
		var sent []time.Time
		for range 100 {
			sent = append(sent, time.Now())
			must(t, ch.Publish("", "q", false, false, rabbit.Publishing{DeliveryMode: 2, Timestamp: time.Now()}))
			time.Sleep(1500 * time.Millisecond)
		}
		oldestIs := func(n *Node, i int) {
			t.Helper()
			c.Eventually(recovery, fmt.Sprint("q has the age of message ", i), func() bool {
				q := n.figuresOf("q")
				age, known := q.Age()
				want := time.Since(sent[i])
				off := (time.Duration(age)*time.Second - want).Abs()
				return known && !q.OldestAgeAtLeast && off <= max(time.Second, want/50) && q.HeadTimestamp == sent[i].Unix()
			})
		}
		oldestIs(n, 0)
		c.Nodes[1].Start() // it has seen none of them come
		n.seesInSync(2)
		must(t, c.Nodes[2].Stop())
		c.Nodes[2].Start()
		n.seesInSync(2)
		n.Kill()
		oldestIs(c.Nodes[1], 0)
		n.Start()
		n.seesInSync(2)
		c.crashAll(func() { time.Sleep(time.Minute) })
		oldestIs(n, 0)
		ch = n.channel()
		for range 70 {
			_, _, err := ch.Get("q", true)
			must(t, err)
		}
		time.Sleep(30 * time.Second) // the figures of an idle queue are remembered
		oldestIs(n, 70)

		var answer struct {
			Age     int64                                      `json:"oldest_message_age"`
			Details struct{ Samples []struct{ Sample int64 } } `json:"oldest_message_age_details"`
		}
		n.requestJSON("GET", "queues/%2F/q?lengths_age=20&lengths_incr=5", "", &answer)
		s := answer.Details.Samples
		if len(s) < 3 || s[0].Sample-s[1].Sample != 5 || s[0].Sample < answer.Age-11 || s[0].Sample > answer.Age+1 {
			t.Errorf("the chart of an age of %d s is %v", answer.Age, s)
		}
	})
}
