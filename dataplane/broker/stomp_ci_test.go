//go:build ci

package broker

import (
	"testing"
	"time"

	"warren/dataplane/broker/clients"
	"warren/dataplane/door/stomp"
	"warren/metadata/base/must"
)

func TestSTOMPClientThatLeavesWhileItSubscribesLeavesNoQueue(t *testing.T) {
	inCluster(t, 3, allPorts, func(t *testing.T, n []*member) {
		s := n[0].stomp()
		n[2].cutOff() // a declaration waits for all nodes
		must.Succeed(t, s.Tell("SUBSCRIBE", nil, "destination", "/topic/a", "id", "a"))
		until(t, "the queue exists", func() bool { return len(n[0].queuesNamed(stomp.SubscriptionPrefix)) == 1 })
		n[0].Clients.Close(t.Context(), clients.Selection{User: "guest"}, n[0].config.Node)
		time.Sleep(time.Minute)
		if left := n[0].queuesNamed(stomp.SubscriptionPrefix); len(left) > 0 {
			t.Errorf("the queues %v stay", left)
		}
	})
}
