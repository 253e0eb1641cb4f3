// Package rabbitmqadmin is the tool of that name: it manages a broker from the command line, over the HTTP API, with the commands and
// options of RabbitMQ's. Start with Run. Nodes also serve a script that does the same where there is only Python
// (ctl/management/cli/rabbitmqadmin); a test compares what the two print.
package rabbitmqadmin
