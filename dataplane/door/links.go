package door

import "context"

// This file declares what the AMQP 1.0 server (package amqp10) needs from the broker besides a ChannelBackend. A link's credit is the
// number of messages that its receiver is prepared to take.

// DirectReplyTo is the name from which a client consumes replies that pass through no queue.
const DirectReplyTo = "amq.rabbitmq.reply-to"

// LinkBackend extends a ChannelBackend for AMQP 1.0, whose links each have their own address and credit. Its methods are called under the
// same conditions as those of ChannelBackend, and check the user's permissions.
type LinkBackend interface {
	// CheckTarget refuses an exchange that is missing, or that the user may not publish to.
	CheckTarget(ctx context.Context, exchange string) error
	// FindQueue describes a queue, even another connection's exclusive one. It asks the master for the numbers of messages and consumers
	// only if count is set.
	FindQueue(ctx context.Context, name string, count bool) (QueueDetails, error)
	// BindingArguments returns the arguments of each binding that equals b apart from its arguments.
	BindingArguments(ctx context.Context, b Binding, toExchange bool) ([]Table, error)
	// ReplyName returns the queue name under which replies reach a consumer of DirectReplyTo.
	ReplyName(tag string) string

	// Allow grants credit to a consumer with Consume.Credited. total is the number of deliveries allowed since the consumer started.
	Allow(tag string, total uint64)
	// Sync returns when the queue has applied the last Allow, and has made all deliveries that are possible at once.
	Sync(ctx context.Context, tag string) Backlog
	// Annotate adds headers to a quorum queue's delivery, and is called before its Settle. The message has the headers when it is
	// redelivered or dead-lettered.
	Annotate(t Token, headers Table) error
}

// LinkSink is a Sink whose clients distinguish a queue that is down from one that was deleted.
type LinkSink interface {
	// QueueDown is called instead of ConsumerCancelled if the queue may come back.
	QueueDown(tag string)
}

// QueueDetails describe a queue.
type QueueDetails struct {
	Type                           string
	Durable, AutoDelete, Exclusive bool
	Arguments                      Table
	Master                         string
	Members                        []string
	Messages, Consumers            uint64
}

// Links returns the backend's methods for AMQP 1.0. It panics if the backend is no LinkBackend.
func (ch *Channel) Links() LinkBackend { return ch.backend.(LinkBackend) }

// AdmitLink refuses a link without a consumer if the node cannot spare its memory.
func (ch *Channel) AdmitLink() error {
	if refusal := ch.client.checkMemory("link", consumerCost, PreconditionFailed); refusal != nil {
		return refusal
	}
	return nil
}

// Backlog tells how many messages a consumer's queue still has ready.
type Backlog struct {
	Known bool // false if the queue did not answer, or is a stream
	Ready uint64
	// Due is set if the consumer is entitled to some of the ready messages. If the consumer has credit, those messages are only waiting for
	// memory, so a drain of its link must not end yet.
	Due bool
}
