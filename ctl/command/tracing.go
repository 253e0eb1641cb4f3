package command

import (
	"context"
	"fmt"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// tracingCommands returns trace_on and trace_off, which switch RabbitMQ's firehose tracing for a virtual host.
func tracingCommands() []command {
	return []command{
		tracingCommand("trace_on", "Copies each publish and delivery of a virtual host to amq.rabbitmq.trace, on all nodes", "Starting", "enabled"),
		tracingCommand("trace_off", "Ends the tracing of a virtual host", "Stopping", "disabled"),
	}
}

// tracingCommand builds one of the two commands. doing is the verb of the banner, and done the word in the result.
func tracingCommand(name, summary, doing, done string) command {
	return command{
		name: name, tools: []string{toolCtl}, group: "Virtual hosts", summary: summary, usage: "[--vhost <vhost>]", running: true,
		banner: line(func(c *call) string { return fmt.Sprintf(`%s tracing for vhost "%s" ...`, doing, c.vhost) }),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			on := name == "trace_on"
			err := admin.SetTracing.Do(ctx, node, info.VHost{Name: c.vhost, Tracing: on})
			if err != nil {
				return err
			}
			return c.value(fmt.Sprintf("Trace %s for vhost %s", done, c.vhost))
		}),
	}
}
