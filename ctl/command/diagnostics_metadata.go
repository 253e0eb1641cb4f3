package command

import (
	"context"
	"fmt"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// metadataCheck builds the command that corresponds to the HTTP API's health check metadata-store/initialized. It fails until the node has
// reached a majority since its start, and with needsVHost also until a virtual host exists.
func metadataCheck(name, summary string, needsVHost bool) command {
	return diagnosticCommand(name, summary, timeoutUsage, "Checking the metadata store on node %s ...",
		func(ctx context.Context, c *call, node Client) error {
			if err := requireApp(ctx, node); err != nil {
				return err
			}
			cluster, err := admin.ClusterStatus.Ask(ctx, node, admin.None{})
			if err != nil {
				return err
			}
			// A negative age means that the node has not been in contact with a majority yet.
			if cluster.Knowledge.Age < 0 {
				return c.failCheck(fmt.Sprintf("Error:\nNode %s has not reached a majority since it started", c.node))
			}
			if needsVHost {
				found := false
				if err := admin.ListVHosts.Each(ctx, node, admin.ObjectName{}, func(info.VHost) error { found = true; return nil }); err != nil {
					return err
				}
				if !found {
					return c.failCheck(fmt.Sprintf("Error:\nThe metadata on node %s have no virtual host", c.node))
				}
			}
			return c.result(fmt.Sprintf("Metadata store on node %s has completed its initialization", c.node))
		})
}
