// Package command is everything that the binary warren does on a command line.
//
// Start with Main: it looks at the name it was called by, and at the first argument. As rabbitmqctl, rabbitmq-queues,
// rabbitmq-diagnostics or rabbitmq-upgrade (or "warren ctl …" and so on) it is an operator's tool. As "warren server"
// it is a node, and as "warren cluster" a local cluster of nodes.
//
// What the tools print, where, and with what exit status follows RabbitMQ's command line tools, recorded from 3.10.
// To add a command, write a command value beside those of its family, and add it to the table of commands. Its run
// function gets a *call: the parsed arguments, a connection to the node and the formats of output. It returns an
// *exitError, or an error of the admin protocol, which call.describe turns into text and exit status.
package command
