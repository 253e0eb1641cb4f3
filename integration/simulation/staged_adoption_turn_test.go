package simulation

import (
	"context"
	"fmt"
	"strings"

	"warren/ctl/admin"
)

func (n *Node) purgeCopied() {
	n.c.Eventually(recovery, "an operator purges some of the copied messages", func() bool {
		err := n.Ask(func(ctx context.Context, a admin.Node) error {
			_, err := admin.PurgeQueue.Ask(ctx, a, admin.ObjectName{VHost: "/", Name: "q"})
			return err
		})
		return !strings.Contains(fmt.Sprint(err), "purged 0 ")
	})
}
