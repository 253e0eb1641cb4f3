// Package logs groups the utilities for log lines. The log's outputs are set up by ctl/command.
//
// Each of its parts imports only the parts below it in this list:
//
//   - broadcast: the delivery of log lines and events to live subscribers.
//   - logcategory: RabbitMQ's categories of log lines, which can have levels of their own.
package logs
