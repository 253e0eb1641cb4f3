package simulation

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

func (c *Cluster) cutBetween(a, b *Node) (mend func()) {
	return c.cut(func(from, to string) bool { return a.touches(from, to) && b.touches(from, to) })
}

// One broken link among four nodes forbids the stop of a third, and the queues that hang are the ones reported.
func TestStagedOneBrokenLink(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := started(t, 1, 4)
		leader, a, _ := c.roles()
		a.declareForecastQueue("all")
		c.Eventually(time.Minute, "the mirrors are complete", func() bool { return len(a.complete("all")) == 4 })
		for _, b := range c.Nodes {
			if b == a || b == leader {
				continue
			}
			third := c.Nodes[slices.IndexFunc(c.Nodes, func(n *Node) bool { return n != a && n != b && n != leader })]
			mend := c.cutBetween(a, b)
			time.Sleep(10 * time.Second)
			if !third.forbidsItsStop() {
				t.Error("a third node may stop")
			}
			d, err := leader.channel().PublishWithDeferredConfirm("", "all", false, false, rabbit.Publishing{})
			must(t, err)
			time.Sleep(20 * time.Second)
			confirmed := d.Acked()
			_, queues, err := leader.view()
			must(t, err)
			found := leader.findings()
			if confirming(queues[0]) != confirmed || slices.Contains(found, "queues_not_confirming") == confirmed {
				t.Errorf("the queue confirms: %t; it is listed as %q, and the findings are %v", confirmed, queues[0].Confirms, found)
			}
			mend()
			c.reportedHealthy()
		}
	})
}
