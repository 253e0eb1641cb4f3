// Package routing finds the queues that a message goes to. A Table holds the exchanges, bindings and queues of all virtual hosts and
// follows the metadata change by change, so that a publish reads neither the metadata nor anything that is slow.
//
// A message reaches each of its queues once. The matching itself is in package exchange.
//
// # Terms
//
//   - A delayed or history exchange keeps its messages in its own queue, also called its holding queue. Only that exchange
//     puts messages there.
//   - A bridge queue is the internal queue of a shovel or a federation link.
//   - The taps are the firehose (the trace exchange) and the event exchange, through which the broker reports its own work.
package routing
