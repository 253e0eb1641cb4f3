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
//
// In a command value, least and most bound the number of arguments, running demands a running node, limit is the default timeout, and the
// banner announces the command. In a call, set holds the boolean flags, and text the flags with values.
//
// A node without a majority is "paused". The "cookie" is the secret that a cluster's nodes and tools share.
//
// To "drain" a node is to move its masters away and close its clients. A "forecast" is a node's prediction of what stopping or removing
// nodes would cost. The field Knowledge (admin.ClusterVisibility) says whether the answering node's view may be stale. The "registry"
// records the nodes that this user runs on this machine. For the other terms, see [state.Member] (copy), [state.Node.Witness],
// [state.Seal], [info.Figures] and [warren/dataplane/mirror.Quarantine].
package command
