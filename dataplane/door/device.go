package door

import (
	"context"
	"time"

	"warren/dataplane/door/outgoing"
	"warren/dataplane/message"
)

// DeviceSession is a Session that can serve a client with a lasting identity, User.ClientID, as MQTT has them.
type DeviceSession interface {
	Device(DeviceSink) Device
}

// Device is what the broker does for such a client beyond its channel (docs/design/mqtt.md).
type Device interface {
	DeviceQueues
	DeviceMemory
	// Claim ends the other connections of the client in the cluster, and returns when they can change nothing any more.
	// If only silent nodes are left, isNew is true and the memory has nothing of the client, it returns before that, with
	// complete false. The caller must then call AwaitClaim before it uses the session's queues or memory.
	// Another user's connection is ended only if seize returns nil, and the claim fails otherwise. Any goroutine may call seize.
	Claim(ctx context.Context, isNew func() bool, seize func() error) (complete bool, err error)
	AwaitClaim(ctx context.Context) error
	// Claimed reports whether all nodes that AwaitClaim would wait for have answered.
	Claimed() bool
	// May refuses what the user may not do in the virtual host.
	May(Question) error
	// Retained returns retained messages whose routing keys match a binding key, from a key on. next is "" after the last.
	// The caller releases them. If they find no room in memory, it waits if mayWait is set, and fails otherwise.
	Retained(ctx context.Context, pattern, from string, mayWait bool) (page []*outgoing.Parked, next string, err error)
	// AwaitRetained waits until the retained messages that any node has routed so far are stored.
	AwaitRetained(ctx context.Context)
	// ProvideRetained comes before a publish with Publish.Retain.
	ProvideRetained(ctx context.Context) error
	// WhenSettled calls then once the deliveries of a token's queue that were settled so far can never come again.
	// then must not wait, nor call the channel.
	WhenSettled(t Token, then func())
	// Count notes messages of Listen that were sent to the client, or dropped because it was slow.
	Count(sent, dropped int)
	// Close comes before that of the session. Changes of the memory that were begun go on, and later ones fail.
	Close()
}

// DeviceQueues are the queues of a device's session. The methods are called by one goroutine at a time.
type DeviceQueues interface {
	// SessionQueue describes a queue as this node knows it.
	SessionQueue(name string) (q SessionQueue, exists bool)
	// Provide declares a replicated queue that is deleted after so long without use (0: never), or gives that expiry to the one
	// that exists.
	Provide(ctx context.Context, queue string, quorum bool, expires time.Duration) error
	// Prolong is Provide for a queue that several sessions share. It never shortens the expiry.
	Prolong(ctx context.Context, queue string, quorum bool, expires time.Duration) error
	// Discard deletes a queue, also if it was left by another connection.
	Discard(ctx context.Context, queue string) error
	// Mend says that the client knows of SessionQueue.Incomplete.
	Mend(ctx context.Context, queue string) error
	// Mark adds or removes a binding that is only a note, and so needs no right to its routing key.
	Mark(ctx context.Context, b Binding, on bool) error
	// Marked reports whether any queue has a binding with the source and the key of b, and at least its arguments.
	Marked(b Binding) bool
	// RoutesByTopic reports whether an exchange is a topic exchange.
	RoutesByTopic(exchange string) bool
	// Listen has the sink offered what a binding from a topic exchange would bring to b.Destination, a queue that need not exist.
	// The caller has asked for the rights; the device fails when the right to read that queue ends.
	Listen(ctx context.Context, b Binding) error
	Unlisten(key string)
	// Subscribing announces a subscription with a binding key until done. AwaitSubscribers waits a moment for those that are
	// announced on this node and match a routing key.
	Subscribing(pattern string) (done func())
	AwaitSubscribers(ctx context.Context, key string)
}

// SessionQueue is a queue of a session.
type SessionQueue struct {
	Exclusive bool
	Expires   time.Duration // 0: never
	Bindings  []Binding
	// Incomplete: somebody else has removed one of its bindings.
	Incomplete bool
}

// Outlasts reports whether the queue's present expiry is longer than the given one. For both, 0 means "never".
func (q SessionQueue) Outlasts(expiry time.Duration) bool {
	return expiry > 0 && (q.Expires == 0 || expiry < q.Expires)
}

// DeviceMemory is the replicated state of a device's session besides its queues: its QoS 2 exchanges and its will. Changes are
// stored in the order of the calls, which may come from any goroutine and do not wait. A change's done, which may be nil, is told
// whether the change is stored; it must not wait.
type DeviceMemory interface {
	// Recall reads what earlier connections have left, and cancels their wills. With clean it sends those that were delayed.
	// A session that another user has left, and that has no queues to guard it, is taken only if seize returns nil. The same
	// holds for another user's will, which is left alone otherwise.
	Recall(ctx context.Context, clean bool, seize func() error) (Memory, error)
	// Describe says for how long the memory outlasts the connection, and whether the session has queues. 0 ends it at Close.
	Describe(expiry time.Duration, subscribed bool)
	// Remember has a session without queues known to its next connection. It waits a moment for that to be stored. If it cannot
	// be, the connection goes on.
	Remember(ctx context.Context)
	// Forget ends what Recall has read.
	Forget()
	// Hold keeps a message, in place of any other of this packet identifier, until Release sends it on, once.
	Hold(id uint16, m message.Message, done func(ok bool))
	Release(id uint16, done func(ok bool))
	// DropHeld ends a held message without sending it.
	DropHeld(id uint16)
	// NoteSent remembers a delivery with QoS 2 until ForgetSent.
	NoteSent(s Sent, done func(ok bool))
	ForgetSent(id uint16)
	// KeepWill stores a will. If the node dies it is sent, unless the client returns in time, and at the earliest after the delay.
	KeepWill(ctx context.Context, m message.Message, retain bool, delay time.Duration) error
	// SendWill sends it after a delay. If the node is leaving, the client has at least the time that it has after a death.
	SendWill(delay time.Duration, leaving bool)
	DropWill()
}

// NeverExpires is the expiry of a memory that is kept until it is ended.
const NeverExpires = time.Duration(1<<63 - 1)

// Memory is what earlier connections of a device have left.
type Memory struct {
	Known      bool // a session has used QoS 2 or was remembered, and has not ended
	Subscribed bool // it had queues
	Sent       []Sent
}

// Sent is a delivery with QoS 2 whose exchange is not over.
type Sent struct {
	ID       uint16 // of its packets
	Message  string // the identity that its publisher's node gave it
	Received bool   // the client has said so
}

// DeviceSink is a protocol's side of a Device. Its methods may be called from any goroutine, and do not wait.
type DeviceSink interface {
	// Offer hands over a message of Listen, which other sinks share. A sink that keeps it retains it.
	Offer(*outgoing.Shared)
	// TakenOver ends the connection in favour of a later one.
	TakenOver()
	// CheckSubscriptions ends the connection if one of its bindings was removed. The queue is "" for those of Listen.
	CheckSubscriptions(removed func(exchange, queue, key string) bool)
	Fail(error)
}

// Device returns the backend's services for a client with a lasting identity. It is called after Open. Exactly one Device.Close
// follows if err is nil.
func (c *Client) Device(sink DeviceSink) (Device, error) {
	s, ok := c.Session.(DeviceSession)
	if !ok {
		return nil, Errorf(NotImplemented, "this broker keeps no sessions")
	}
	return s.Device(sink), nil
}

// Leaving reports whether the door is closing all its connections.
func (c *Client) Leaving() bool { return c.door.isClosed() }

// Detailer is a Conn whose ConnectionInfo.Details change while it lives.
type Detailer interface{ Details() Table }
