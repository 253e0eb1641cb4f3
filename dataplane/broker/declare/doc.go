// Package declare says what declarations of queues, exchanges, bindings and consumers mean, and refuses those that RabbitMQ
// refuses, in its words.
//
// A declaration by a client or an operator becomes a command for the metadata (Queue, Exchange, Binding). What the queue's
// arguments and the policies that apply to it then mean for the queue process is Settings, which may change while the queue runs,
// and Options, which do not change.
//
// A redeclaration of an existing queue must be equivalent to the queue's declaration; a record's EquivalenceArgs are the arguments that are
// compared. After an operator has changed a queue with alter_queue, the queue also admits its former declarations, so that clients which
// have not been updated keep working. A record's Effective is the merged definition of the queue's policies. Its DeclaredType is the type
// that clients see, and differs from Type only for a quorum queue that runs as a mirrored queue until a feature flag is enabled.
//
// Warren declares some queues for itself. A holding queue keeps the messages of a delayed or x-recent-history exchange, a table keeps
// MQTT's retained messages or sessions by key, and a buffer is the queue of a shovel or federation link.
//
// To add a queue argument, describe it in queueArguments (arguments.go), add a field to queue.Settings or queue.Options, and have package
// queue act on it. If policies may set it, describe its key in package metadata/policy as well.
//
// The package is pure: no clock, no I/O, no lock.
package declare
