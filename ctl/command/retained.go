package command

import (
	"context"
	"fmt"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
)

// Commands about MQTT's retained messages.

const filterDetail = "an MQTT topic filter, such as 'meters/+/state'; '#' matches all topics"

func retainedColumns() []column[admin.RetainedMessage] {
	type m = admin.RetainedMessage
	return []column[m]{
		knownColumn("topic", func(m m) any { return m.Topic }),
		knownColumn("payload_bytes", func(m m) any { return m.Size }),
		knownColumn("expires", func(m m) any {
			if m.Expires == 0 {
				return "never"
			}
			return time.UnixMilli(m.Expires).UTC().Format(time.RFC3339)
		}),
	}
}

// topicFilter returns the filter that the command line names, or "#" for all topics.
func (c *call) topicFilter() admin.TopicFilter {
	if len(c.args) == 0 {
		return admin.TopicFilter{VHost: c.vhost, Filter: "#"}
	}
	return admin.TopicFilter{VHost: c.vhost, Filter: c.args[0]}
}

func listRetainedCommand() command {
	return command{
		name: "list_retained_messages", tools: []string{toolCtl}, group: groupOperations,
		summary: "Lists the retained MQTT messages of a virtual host",
		usage:   "[--vhost <vhost>] [--no-table-headers] [<filter>] [--timeout <timeout>]",
		details: []string{"<filter>", filterDetail}, most: 1, running: true,
		banner: line(func(c *call) string { return fmt.Sprintf("Listing retained messages in vhost '%s' ...", c.vhost) }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			all, err := admin.ListRetained.All(ctx, node, c.topicFilter())
			if err != nil {
				return notFoundAsText(err)
			}
			return printRows(c, retainedColumns(), all, false)
		}),
	}
}

func deleteRetainedCommand() command {
	return command{
		name: "delete_retained_messages", tools: []string{toolCtl}, group: groupOperations,
		summary: "Deletes the retained MQTT messages that a topic filter matches, and says how many",
		usage:   "[--vhost <vhost>] <filter> [--timeout <timeout>]",
		details: []string{"<filter>", filterDetail}, least: 1, most: 1, running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf("Deleting the retained messages of '%s' in vhost '%s' ...", c.args[0], c.vhost)
		}),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			deleted, err := admin.DeleteRetained.Ask(ctx, node, c.topicFilter())
			switch {
			case err != nil:
				return notFoundAsText(err)
			case c.format == format.FormatJSON:
				return c.printJSON(map[string]any{"result": "ok", "deleted": deleted})
			case deleted == 1:
				return c.message("Deleted 1 retained message")
			}
			return c.message(fmt.Sprintf("Deleted %d retained messages", deleted))
		}),
	}
}
