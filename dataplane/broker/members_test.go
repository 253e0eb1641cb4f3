package broker

import (
	"slices"
	"testing"
	"time"
)

// The replacement has all messages: the queue confirms with it when another member is gone, too.
func TestAbsentMemberOfAQuorumQueueIsReplaced(t *testing.T) {
	inCluster(t, 5, "warren.mirror_replacement_delay = 5s", func(t *testing.T, n []*member) {
		n[0].client().declare("q", quorumArgs(nil)).publish("q", "before")
		began := time.Now()
		stopAll(n[2])
		until(t, "another node has taken its place", func() bool {
			_, synchronised := n[0].queue("q").Mirrors()
			return len(synchronised) == 2 && !slices.Contains(n[0].queue("q").Replicas(), "rabbit@c")
		})
		if took := time.Since(began); took < 5*time.Second {
			t.Errorf("it was replaced after %v", took)
		}
		stopAll(n[0])
		c := n[1].client()
		c.publish("q", "after")
		c.empties("q", "before", "after")
	})
}
