package simulation

import (
	"context"
	"fmt"

	"warren/ctl/admin"
)

// salvageAll publishes all that the node has set aside to the queues that it came from.
func (n *Node) salvageAll() { n.salvageAllAs(admin.SalvageRequest{}) }

func (n *Node) salvageAllAs(request admin.SalvageRequest) {
	n.c.t.Helper()
	must(n.c.t, n.Connect().Close())
	must(n.c.t, n.Ask(func(ctx context.Context, a admin.Node) error {
		sets, err := admin.ListSalvage.All(ctx, a, admin.None{})
		for _, set := range sets {
			request.Set = set.Name
			done, err := admin.PublishSalvage.Ask(ctx, a, request)
			if err != nil || done.Damage != "" || done.Published != set.Messages {
				return fmt.Errorf("salvage %+v: %+v, error %v", set, done, err)
			}
		}
		return err
	}))
}
