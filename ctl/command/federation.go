package command

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// This file has the commands of RabbitMQ's federation plugin, which show and restart federation links.

func federationCommands() []command {
	type l = info.FederationLink
	columns := []column[l]{
		knownColumn("consumer_tag", func(l l) any { return l.ConsumerTag }), knownColumn("error", func(l l) any { return l.Error }),
		knownColumn("exchange", func(l l) any { return l.Exchange }), knownColumn("id", func(l l) any { return l.ID }),
		knownColumn("last_changed", func(l l) any { return l.Timestamp }), knownColumn("queue", func(l l) any { return l.Queue }),
		knownColumn("status", func(l l) any { return l.Status }), knownColumn("type", func(l l) any { return l.Type }),
		knownColumn("upstream", func(l l) any { return l.Upstream }), knownColumn("upstream_exchange", func(l l) any { return l.UpstreamExchange }),
		knownColumn("upstream_queue", func(l l) any { return l.UpstreamQueue }), knownColumn("uri", func(l l) any { return l.URI }),
		knownColumn("vhost", func(l l) any { return l.VHost }),
	}
	return []command{
		{
			name: "federation_status", tools: []string{toolCtl, toolDiagnostics}, group: groupMonitoring, summary: "Shows the federation links that a node runs",
			usage: "[--only-down]", details: []string{"--only-down", "only display links that failed or are not currently connected"},
			flags: []flag{{"only-down", 0, flagBool}}, guides: []string{"federation"}, running: true,
			banner: line(func(c *call) string {
				if c.set["only-down"] {
					return fmt.Sprintf("Listing federation links which are down on node %s...", c.node)
				}
				return fmt.Sprintf("Listing federation links on node %s...", c.node)
			}),
			run: withClient(func(ctx context.Context, c *call, node Client) error {
				all, err := admin.LinksOfNode.All(ctx, node, admin.None{})
				if err != nil {
					return err
				}
				if c.set["only-down"] {
					all = slices.DeleteFunc(all, func(l l) bool { return l.Status == "running" })
				}
				return table(c, all, columns...)
			}),
		},
		{
			name: "restart_federation_link", tools: []string{toolCtl}, group: groupParameters, summary: "Restarts a federation link",
			usage: "<link_id>", details: []string{"<link_id>", "ID of the link to restart"}, guides: []string{"federation"}, least: 1, most: 1, running: true,
			banner: line(func(c *call) string {
				return fmt.Sprintf("Restarting federation link %s on node %s", c.args[0], c.node)
			}),
			run: change(func(ctx context.Context, c *call, node Client) error {
				err := admin.RestartLink.Do(ctx, node, admin.ObjectName{Name: c.args[0]})
				if admin.CodeOf(err) == admin.CodeNotFound {
					return errorf(exitUnavailable, "Link with the given ID was not found")
				}
				return err
			}),
		},
	}
}
