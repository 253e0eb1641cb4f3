package door

import "context"

// DirectReplyTo is the name from which a client consumes replies that pass through no queue.
const DirectReplyTo = "amq.rabbitmq.reply-to"

// LinkBackend is what a ChannelBackend offers a protocol with links, each of which has its own address and credit. Its
// methods are called as that one's are, and check the user's rights.
type LinkBackend interface {
	// CheckTarget refuses an exchange that is missing, or that the user may not publish to.
	CheckTarget(ctx context.Context, exchange string) error
	// FindQueue describes a queue, also another connection's exclusive one. Only with count does it ask the master.
	FindQueue(ctx context.Context, name string, count bool) (QueueDetails, error)
	// BindingArguments returns the arguments of each binding that equals b in all else.
	BindingArguments(ctx context.Context, b Binding, toExchange bool) ([]Table, error)
	// ReplyName is the queue's name that leads to a consumer of DirectReplyTo.
	ReplyName(tag string) string

	// Allow sets how many deliveries a consumer with Consume.Credited may have had in all.
	Allow(tag string, total uint64)
	// Sync returns when the queue obeys the last Allow, and has delivered what it can deliver at once.
	Sync(ctx context.Context, tag string) Backlog
	// Annotate precedes the Settle of a quorum queue's delivery. The message has the headers when it comes again, or
	// becomes a dead letter.
	Annotate(t Token, headers Table) error
}

// LinkSink is a Sink whose clients tell a queue that is down from one that is gone.
type LinkSink interface {
	// QueueDown is called in the place of ConsumerCancelled if the queue may come back.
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
	if refusal := ch.client.afford("link", consumerCost, PreconditionFailed); refusal != nil {
		return refusal
	}
	return nil
}

// Backlog tells how many messages a consumer's queue still has ready.
type Backlog struct {
	Known bool // false if the queue did not answer, or is a stream
	Ready uint64
	// Due says that the consumer is entitled to some of the ready messages. If it has credit, they only wait for memory.
	Due bool
}
