package command

import (
	"context"
	"fmt"

	"warren/ctl/admin"
)

// pauseCommand builds pause_queue or resume_queue, which stop and restart a queue's deliveries. The command is named after action, and
// doing is the verb of its banner.
func pauseCommand(action admin.Action[admin.ObjectName], doing, summary string) command {
	return command{
		name: string(action), tools: []string{toolCtl}, group: "Queues", summary: summary, usage: "[--vhost <vhost>] <queue>",
		details: []string{"<queue>", "Queue name"}, least: 1, most: 1, running: true,
		banner: line(func(c *call) string { return fmt.Sprintf("%s queue '%s' in vhost '%s' ...", doing, c.args[0], c.vhost) }),
		run: change(func(ctx context.Context, c *call, node Client) error {
			return noQueue(c, action.Do(ctx, node, admin.ObjectName{VHost: c.vhost, Name: c.args[0]}))
		}),
	}
}
