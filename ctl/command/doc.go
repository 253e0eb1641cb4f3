// Package command implements the command line of the warren binary.
//
// Start with Main, which dispatches on the name by which the binary was called and on the first argument. As rabbitmqctl, rabbitmq-queues,
// rabbitmq-diagnostics or rabbitmq-upgrade (or "warren ctl …" and so on) the binary is an operator's tool. As "warren server" it is a
// node, and as "warren cluster" a local cluster of nodes.
//
// The tools' output, its streams and the exit statuses follow RabbitMQ's command line tools, as recorded from 3.10. To add a command, write
// a command value beside those of its family, and add it to the table of commands. Its run function gets a *call: the parsed arguments, a
// connection to the node and the output format. It returns an *exitError, or an error of the admin protocol, which call.describe turns into
// text and exit status.
package command
