//go:build ci

package simulation

import (
	"context"
	"slices"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// The leader is refused by one node, and cannot ask the other. It must not take the first for dead, while those two elect a new leader.
func TestStagedDeposedLeaderDeclaresNobodyDown(t *testing.T) {
	for range 4 { // the deposed leader reaches only one of the two that may win
		stageOn(t, 3, func(t *testing.T, c *Cluster) {
			leader, refusing, silent := c.roles()
			conn := refusing.Connect()
			towards := func(n *Node) func(from, to string) bool {
				return func(from, to string) bool { return leader.touches(from, to) && n.touches(from, to) }
			}
			c.paths(towards(refusing), func(p *Path, on bool) { p.Refuse = on })
			mend := c.cut(towards(silent))
			c.Eventually(10*time.Second, "another node leads", func() (elected bool) {
				_ = silent.askWithin(50*time.Millisecond, func(ctx context.Context, a admin.Node) error {
					status, err := admin.ClusterStatus.Ask(ctx, a, admin.None{})
					elected = slices.ContainsFunc(status.Nodes, func(n info.Node) bool { return n.Leader && n.Name != leader.Name() })
					return err
				})
				return elected
			})
			mend()
			time.Sleep(10 * time.Second)
			if conn.IsClosed() {
				t.Errorf("%s has closed its client, although it was in a majority all the time", refusing.Name())
			}
		})
	}
}
