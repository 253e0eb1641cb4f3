package command

import (
	"context"
	"fmt"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// This file has the commands that set, clear and list users' permissions and topic permissions.

const groupAccess = "Access Control"

func permissionCommands() []command {
	return []command{
		clearPermissionsCommand(), clearTopicPermissionsCommand(), listPermissionsCommand(), listTopicPermissionsCommand(),
		listUserPermissionsCommand(), listUserTopicPermissionsCommand(), setPermissionsCommand(), setTopicPermissionsCommand(),
	}
}

func setPermissionsCommand() command {
	return command{
		name: "set_permissions", reviewed: true, tools: []string{toolCtl}, group: groupAccess, summary: "Sets a user's permissions in a virtual host",
		usage: "[--vhost <vhost>] <username> <conf> <write> <read>",
		details: []string{
			"<username>", "name of the user",
			"<conf>", "Configuration permission pattern",
			"<write>", "Write permission pattern",
			"<read>", "Read permission pattern",
		},
		guides: []string{"access-control"}, least: 4, most: 4, running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf(`Setting permissions for user "%s" in vhost "%s" ...`, c.args[0], c.vhost)
		}),
		run: change(func(ctx context.Context, c *call, node Client) error {
			return rewordBadRegexp(notFoundAsText(admin.SetPermissions.Do(ctx, node, info.Permission{
				User: c.args[0], VHost: c.vhost, Configure: c.args[1], Write: c.args[2], Read: c.args[3],
			})), "'")
		}),
	}
}

func clearPermissionsCommand() command {
	return command{
		name: "clear_permissions", reviewed: true, tools: []string{toolCtl}, group: groupAccess, summary: "Removes a user's permissions in a virtual host",
		usage: "[--vhost <vhost>] <username>", details: userName(), guides: []string{"access-control"}, least: 1, most: 1, running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf(`Clearing permissions for user "%s" in vhost "%s" ...`, c.args[0], c.vhost)
		}),
		run: change(func(ctx context.Context, c *call, node Client) error {
			return notFoundAsText(admin.ClearPermissions.Do(ctx, node, info.Permission{User: c.args[0], VHost: c.vhost}))
		}),
	}
}

func setTopicPermissionsCommand() command {
	return command{
		name: "set_topic_permissions", reviewed: true, tools: []string{toolCtl}, group: groupAccess,
		summary: "Sets the routing keys that a user may use with a topic exchange",
		usage:   "[--vhost <vhost>] <username> <exchange> <write> <read>",
		details: []string{
			"<username>", "name of the user",
			"<exchange>", "name of the topic exchange",
			"<write>", "Write permission pattern",
			"<read>", "Read permission pattern",
		},
		guides: []string{"access-control"}, least: 4, most: 4, running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf(`Setting topic permissions on "%s" for user "%s" in vhost "%s" ...`, c.args[1], c.args[0], c.vhost)
		}),
		run: change(func(ctx context.Context, c *call, node Client) error {
			return rewordBadRegexp(notFoundAsText(admin.SetTopicPermissions.Do(ctx, node, info.TopicPermission{
				User: c.args[0], VHost: c.vhost, Exchange: c.args[1], Write: c.args[2], Read: c.args[3],
			})), `"`)
		}),
	}
}

func clearTopicPermissionsCommand() command {
	return command{
		name: "clear_topic_permissions", reviewed: true, tools: []string{toolCtl}, group: groupAccess,
		summary: "Removes a user's topic permissions for one exchange or all exchanges of a virtual host",
		usage:   "[--vhost <vhost>] <username> [<exchange>]",
		details: []string{"<username>", "name of the user", "<exchange>", "Exchange"},
		guides:  []string{"access-control"}, least: 1, most: 2, running: true,
		banner: line(func(c *call) string {
			on := ""
			if len(c.args) > 1 {
				on = fmt.Sprintf(` on "%s"`, c.args[1])
			}
			return fmt.Sprintf(`Clearing topic permissions%s for user "%s" in vhost "%s" ...`, on, c.args[0], c.vhost)
		}),
		run: change(func(ctx context.Context, c *call, node Client) error {
			p := admin.TopicPermissionsRemoval{User: c.args[0], VHost: c.vhost, All: len(c.args) == 1}
			if !p.All {
				p.Exchange = c.args[1]
			}
			return notFoundAsText(admin.ClearTopicPermissions.Do(ctx, node, p))
		}),
	}
}

func permissionColumns() []column[info.Permission] {
	type p = info.Permission
	return []column[p]{
		knownColumn("user", func(p p) any { return p.User }),
		knownColumn("vhost", func(p p) any { return p.VHost }),
		knownColumn("configure", func(p p) any { return p.Configure }),
		knownColumn("write", func(p p) any { return p.Write }),
		knownColumn("read", func(p p) any { return p.Read }),
	}
}

func topicPermissionColumns() []column[info.TopicPermission] {
	type p = info.TopicPermission
	return []column[p]{
		knownColumn("user", func(p p) any { return p.User }),
		knownColumn("vhost", func(p p) any { return p.VHost }),
		knownColumn("exchange", func(p p) any { return p.Exchange }),
		knownColumn("write", func(p p) any { return p.Write }),
		knownColumn("read", func(p p) any { return p.Read }),
	}
}

func listPermissionsCommand() command {
	return command{
		name: "list_permissions", tools: readOnlyTools(), group: groupAccess, summary: "Shows the permissions in a virtual host",
		usage: "[--vhost <vhost>] [--no-table-headers] [--timeout <timeout>]", guides: []string{"access-control"}, running: true,
		banner: line(func(c *call) string { return fmt.Sprintf(`Listing permissions for vhost "%s" ...`, c.vhost) }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			all, err := admin.ListPermissions.All(ctx, node, admin.AccessQuery{VHost: c.vhost, ByHost: true})
			if err != nil {
				return err
			}
			return table(c, all, exceptColumn(permissionColumns(), "vhost")...)
		}),
	}
}

func listUserPermissionsCommand() command {
	return command{
		name: "list_user_permissions", tools: readOnlyTools(), group: groupAccess,
		summary: "Shows the permissions of a user in all virtual hosts",
		usage:   "[--no-table-headers] <username> [--timeout <timeout>]", details: userName(),
		guides: []string{"access-control"}, least: 1, most: 1, running: true,
		banner: named(`Listing permissions for user "%s" ...`),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			all, err := admin.ListPermissions.All(ctx, node, admin.AccessQuery{User: c.args[0], ByUser: true})
			if err != nil {
				return noUserAsTerm(err)
			}
			return table(c, all, exceptColumn(permissionColumns(), "user")...)
		}),
	}
}

func listTopicPermissionsCommand() command {
	return command{
		name: "list_topic_permissions", tools: readOnlyTools(), group: groupAccess, summary: "Shows the topic permissions of a virtual host",
		usage: "[--vhost <vhost>] [--no-table-headers] [--timeout <timeout>]", guides: []string{"access-control"}, running: true,
		banner: line(func(c *call) string { return fmt.Sprintf(`Listing topic permissions for vhost "%s" ...`, c.vhost) }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			all, err := admin.ListTopicPermissions.All(ctx, node, admin.AccessQuery{VHost: c.vhost, ByHost: true})
			if err != nil {
				return err
			}
			return table(c, all, exceptColumn(topicPermissionColumns(), "vhost")...)
		}),
	}
}

func listUserTopicPermissionsCommand() command {
	return command{
		name: "list_user_topic_permissions", tools: readOnlyTools(), group: groupAccess, summary: "Shows the topic permissions of a user",
		usage: "[--no-table-headers] <username> [--timeout <timeout>]", details: userName(),
		guides: []string{"access-control"}, least: 1, most: 1, running: true,
		banner: named(`Listing topic permissions for user "%s" ...`),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			all, err := admin.ListTopicPermissions.All(ctx, node, admin.AccessQuery{User: c.args[0], ByUser: true})
			if err != nil {
				return noUserAsTerm(err)
			}
			c.set["table-headers"] = false // RabbitMQ prints no header for this list
			return table(c, all, exceptColumn(topicPermissionColumns(), "user")...)
		}),
	}
}
