package simulation

import (
	"testing"
	"time"
)

// A node loses its majority during a bind, and closes the client. When the majority is back, the repeated bind does not wait for the first.
func TestStagedBindIsCutOffFromTheMajority(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		n, a, b := c.roles()
		ch := n.channel()
		must(t, ch.ExchangeDeclare("news", "x-recent-history", true, false, false, false, nil))
		c.fill(n, "q", 0)
		must(t, ch.QueueBind("q", "other", "news", false, nil))
		a.PowerOff()
		b.PowerOff()
		if ch.QueueBind("q", "", "news", false, nil) == nil {
			t.Fatal("the bind is answered without a majority")
		}
		time.Sleep(10 * time.Second)
		a.PowerOn()
		b.PowerOn()
		must(t, a.Connect().Close())
		ch, began := n.channel(), time.Now()
		must(t, ch.QueueBind("q", "", "news", false, nil))
		if time.Since(began) > 5*time.Second {
			t.Errorf("the bind took %s", time.Since(began))
		}
	})
}
