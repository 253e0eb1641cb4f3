// Package declare says what declarations of queues, exchanges, bindings and consumers mean, and refuses those that RabbitMQ
// refuses, in its words.
//
// A declaration by a client or an operator becomes a command for the metadata (Queue, Exchange, Binding). What the queue's
// arguments and the policies that apply to it then mean for the queue process is Settings, which may change while the queue runs,
// and Options, which do not change.
//
// To add a queue argument, describe it in queueArguments (arguments.go), add a field to queue.Settings or queue.Options, and have
// package queue act on it. If policies may set it, describe its key in package metadata/policy as well.
//
// The package is pure: no clock, no I/O, no lock.
package declare
