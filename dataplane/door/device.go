package door

import (
	"context"
	"time"

	"warren/dataplane/door/outgoing"
	"warren/dataplane/message"
)

// This file declares what the MQTT server (package mqtt) needs from the broker besides a channel. An MQTT session outlasts its connections,
// and its client may reconnect to any node. So the session's subscriptions are stored as bindings of its queues, and the rest of its state
// in a replicated SessionStore. A will is the message that is published when a client's connection ends abnormally.

// DeviceSession is a Session that can serve a device: a client with a lasting identity (User.ClientID), as in MQTT.
type DeviceSession interface {
	Device(DeviceSink) Device
}

// Device provides the broker's services to one connection of a device, beyond those of its channel (docs/design/mqtt.md). "The stored
// state" below is the content of the SessionStore.
type Device interface {
	DeviceQueues
	SessionStore
	// Claim closes the client's other connections in the cluster, and returns when they can no longer change anything.
	//
	// A new client need not wait for a node that does not answer. So Claim returns early, with complete false, if only such nodes remain,
	// isNew returns true and the client has no stored state. The caller must then call AwaitClaim before it uses the session's queues or
	// stored state.
	//
	// A connection of another user is closed only if seize returns nil; otherwise the claim fails. seize checks this user's permissions,
	// and may be called from any goroutine.
	Claim(ctx context.Context, isNew func() bool, seize func() error) (complete bool, err error)
	// AwaitClaim waits for the nodes that had not answered when Claim returned early.
	AwaitClaim(ctx context.Context) error
	// Claimed reports whether all nodes that AwaitClaim would wait for have answered.
	Claimed() bool
	// May returns an error if the user lacks the permission in the virtual host.
	May(PermissionQuery) error
	// Retained returns one page of the retained messages whose routing keys match pattern, starting at the key from. next is the start of
	// the next page, or "" after the last. The caller releases the messages. If there is no room for them in memory, Retained waits if
	// mayWait is set, and fails otherwise.
	Retained(ctx context.Context, pattern, from string, mayWait bool) (page []*outgoing.ParkedMessage, next string, err error)
	// AwaitRetained waits until the retained messages that any node has routed so far are stored.
	AwaitRetained(ctx context.Context)
	// EnsureRetainedTable prepares the storage of retained messages. Call it before a publish with Publish.Retain.
	EnsureRetainedTable(ctx context.Context) error
	// WhenSettled calls then once the deliveries that were settled so far on the token's queue can never be redelivered. then must not
	// block or call the channel.
	WhenSettled(t Token, then func())
	// Count records how many messages from Listen were sent to the client, and how many were dropped because it was slow.
	Count(sent, dropped int)
	// Close must be called before Session.Close. Changes to the stored state that have begun are completed, and later ones fail.
	Close()
}

// DeviceQueues manages the queues and bindings of a device's session. The methods are called by one goroutine at a time.
type DeviceQueues interface {
	// SessionQueue describes a queue as this node knows it.
	SessionQueue(name string) (q SessionQueue, exists bool)
	// EnsureQueue declares a replicated queue that is deleted when it has been unused for the time expires (0: never). If the queue exists,
	// EnsureQueue only sets its expiry.
	EnsureQueue(ctx context.Context, queue string, quorum bool, expires time.Duration) error
	// EnsureSharedQueue is EnsureQueue for a queue that several sessions share. It never shortens the expiry.
	EnsureSharedQueue(ctx context.Context, queue string, quorum bool, expires time.Duration) error
	// Discard deletes a queue, even one that another connection has left behind.
	Discard(ctx context.Context, queue string) error
	// ClearIncomplete clears SessionQueue.Incomplete, once the client has learnt of it.
	ClearIncomplete(ctx context.Context, queue string) error
	// Mark adds or removes a binding that only records information, and so needs no permission for its routing key.
	Mark(ctx context.Context, b Binding, on bool) error
	// HasMark reports whether any queue has a binding with the source and the key of b, and at least its arguments.
	HasMark(b Binding) bool
	// RoutesByTopic reports whether an exchange is a topic exchange.
	RoutesByTopic(exchange string) bool
	// Listen subscribes without a queue: the sink is offered the messages that the binding b from a topic exchange would route to
	// b.Destination, which need not exist. The caller has checked the permissions. The device fails if the permission to read that queue is
	// revoked.
	Listen(ctx context.Context, b Binding) error
	// Unlisten ends the subscription that Listen has made with this binding key.
	Unlisten(key string)
	// Subscribing announces that a subscription with a binding key is being set up, until done is called. AwaitSubscribers waits briefly
	// for the announced subscriptions on this node that match a routing key. Together they keep a subscriber from missing a message that is
	// published just after its SUBSCRIBE.
	Subscribing(pattern string) (done func())
	AwaitSubscribers(ctx context.Context, key string)
}

// SessionQueue is a queue of a session.
type SessionQueue struct {
	Exclusive bool
	Expires   time.Duration // 0: never
	Bindings  []Binding
	// Incomplete is set if somebody else has removed one of the queue's bindings.
	Incomplete bool
}

// ExpiresLaterThan reports whether the queue's present expiry is longer than the given one. For both, 0 means "never".
func (q SessionQueue) ExpiresLaterThan(expiry time.Duration) bool {
	return expiry > 0 && (q.Expires == 0 || expiry < q.Expires)
}

// SessionStore is the replicated state of a device's session apart from its queues: its unfinished QoS 2 handshakes and its will. Changes
// are stored in the order of the calls, which may come from any goroutine and do not block. The callback done, which may be nil, reports
// whether a change was stored; it must not block.
type SessionStore interface {
	// LoadState reads the state that earlier connections have left, and cancels their wills. With clean, it sends the delayed wills instead. A
	// session of another user that has no queues to protect it is taken over only if seize returns nil. The same applies to another user's
	// will, which otherwise stays untouched.
	LoadState(ctx context.Context, clean bool, seize func() error) (SessionState, error)
	// Describe sets how long the stored state outlasts the connection, and whether the session has queues. An expiry of 0 deletes the
	// stored state at Close.
	Describe(expiry time.Duration, subscribed bool)
	// RecordSession records a session without queues, so that its next connection finds it. It waits briefly for the record to be stored; a
	// failure does not end the connection.
	RecordSession(ctx context.Context)
	// DeleteState deletes the state that LoadState has read.
	DeleteState()
	// Hold stores a message under a packet identifier, replacing any earlier one. Release publishes that message exactly once.
	Hold(id uint16, m message.Message, done func(ok bool))
	Release(id uint16, done func(ok bool))
	// DropHeld deletes a held message without publishing it.
	DropHeld(id uint16)
	// NoteSent remembers a delivery with QoS 2 until ForgetSent, so that a later connection can finish its handshake.
	NoteSent(s PendingQoS2, done func(ok bool))
	ForgetSent(id uint16)
	// KeepWill stores a will. If the node dies, the will is published, at the earliest after the delay, unless the client reconnects in
	// time.
	KeepWill(ctx context.Context, m message.Message, retain bool, delay time.Duration) error
	// SendWill publishes the will after a delay. If the node is shutting down (leaving), the client gets at least as long to reconnect as
	// after the node's death.
	SendWill(delay time.Duration, leaving bool)
	// DropWill deletes the stored will without publishing it.
	DropWill()
}

// NeverExpires is the expiry of a session that is kept until it is explicitly ended.
const NeverExpires = time.Duration(1<<63 - 1)

// SessionState is the session state that earlier connections of a device have left.
type SessionState struct {
	Known      bool // a session has used QoS 2 or was recorded by RecordSession, and has not ended
	Subscribed bool // the session had queues
	Sent       []PendingQoS2
}

// PendingQoS2 is a delivery with QoS 2 whose handshake is not complete.
type PendingQoS2 struct {
	ID       uint16 // the packet identifier
	Message  string // the message's ID, assigned by its publisher's node
	Received bool   // the client has sent PUBREC
}

// DeviceSink is a protocol's side of a Device. Its methods may be called from any goroutine, and must not block.
type DeviceSink interface {
	// Offer hands over a message from Listen, which is shared with other sinks. A sink that keeps the message must retain it.
	Offer(*outgoing.SharedMessage)
	// TakenOver ends the connection in favour of a later one.
	TakenOver()
	// CheckSubscriptions ends the connection if one of its bindings was removed. The queue is "" for the bindings of Listen.
	CheckSubscriptions(removed func(exchange, queue, key string) bool)
	// Fail ends the connection with an error.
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

// IsShuttingDown reports whether the door is closing all its connections.
func (c *Client) IsShuttingDown() bool { return c.door.isClosed() }

// Detailer is a Conn whose ConnectionInfo.Details change during the connection.
type Detailer interface{ Details() Table }
