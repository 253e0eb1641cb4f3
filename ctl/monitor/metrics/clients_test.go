package metrics

import (
	"context"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/base/memory"
)

func TestCrowdIsCountedAndOnlyItsOwnSeriesTakeRoom(t *testing.T) {
	const crowd = 2000
	node := admin.NewHandlers(nil, []admin.Handler{
		admin.HandleRows(admin.ClientsOfNode, func(_ context.Context, _ admin.None, row func(admin.NodeClients) error) (err error) {
			for i := 0; i < crowd && err == nil; i++ {
				err = row(admin.NodeClients{Connections: make([]info.Connection, 1), Channels: []info.Channel{{Consumers: 2}}})
			}
			return err
		}),
	})
	for perObject, rows := range map[bool]int{false: 1, true: crowd} {
		pool := memory.NewPool(1 << 20)
		c := &collector{selection: selection{perObject: perObject}, ctx: t.Context(), node: node}
		c.listing.Pool = pool
		n, err := c.countClients()
		if err != nil || n.channels != crowd || n.consumers != 2*crowd || len(n.ofChannels.names) != rows || pool.Full() != perObject {
			t.Errorf("per object %t: %v channels, %v consumers, %d rows, %d bytes of room: %v",
				perObject, n.channels, n.consumers, len(n.ofChannels.names), pool.Used(), err)
		}
	}
}
