package door

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"warren/dataplane/message"
	"warren/metadata/base/clock"
)

// Backend is the broker behind an [Acceptor]. Its methods may be called from any goroutine.
//
// An error from a method of Backend, Session or ChannelBackend is sent to the client. An [*Error] (found by errors.As) keeps its code and
// text; any other error is logged and becomes 541 INTERNAL_ERROR. The code decides whether the channel or the connection is closed (AMQP
// 0-9-1 section 1.2, see [Error.IsConnectionError]).
//
// The context of a request ends when its client is gone or the server stops. The caller sets no other timeout, so the backend must bound
// its own waiting.
type Backend interface {
	// Authenticate checks a client's credentials. A refusal is an [*Error] with [AccessRefused]. The client does not see its text, but
	// RabbitMQ's usual 403, which refers to the log. After [ErrSealed], the client is refused only when it opens a vhost.
	Authenticate(ctx context.Context, c Credentials) (User, error)
	// Open begins the use of a vhost by an authenticated connection: [NotAllowed] if the vhost does not exist or the
	// user may not use it. Exactly one Close follows on the session if err is nil.
	Open(ctx context.Context, c ConnectionInfo) (Session, error)
}

// Credentials are what a client offered in connection.start-ok.
type Credentials struct {
	Mechanism string // PLAIN, AMQPLAIN or EXTERNAL
	Username  string
	Password  string // not with EXTERNAL: the client's certificate proves who it is
	Remote    net.Addr
	// Proxy is the load balancer that has named Remote in a PROXY header, or nil if there is none.
	Proxy net.Addr
	// ForeignOrigin is the origin of the page that has opened the client's WebSocket, if the page belongs to another site. OriginsKey
	// is the group of configuration keys that would list the origin as trusted.
	ForeignOrigin, OriginsKey string
	// FromHTTP is set if Username and Password are the basic authentication of the request for a WebSocket.
	FromHTTP bool
	// ClientID is known at the login only in MQTT, and VHost also in STOMP.
	ClientID, VHost string
}

// User is an authenticated user.
type User struct {
	Name         string
	Impersonator bool // may publish with another user's user-id (RabbitMQ's tag of that name)
	System       bool // the broker itself, who may do everything
	// Rights decides the user's permissions. If it is nil, the cluster's metadata decide.
	Rights Rights
	// Credential is the credential with which the user logged in, if it expires, and otherwise nil.
	Credential ExpiringCredential
	// Address is where the user logged in from, without a port; "" if that is within this process.
	Address string
	// HomeNode is the node on which the user's new queues count as declared; "" means this node. Only the HTTP API names another.
	HomeNode string
	// ByHTTP says that the connection serves a request of the HTTP API, so that its user counts as an operator and not as an application.
	ByHTTP bool
	// ClientID is the identifier that a client of MQTT has chosen. Permissions may depend on it.
	ClientID string
	// LoginState tracks changes to the user after the login. It may be nil.
	LoginState LoginState
}

// TagImpersonator is the tag of a user who may publish under other users' names.
const TagImpersonator = "impersonator"

// LoginState reports changes to a user since the login. Its methods may be called from any goroutine.
type LoginState interface {
	// Ended reports whether the user has been deleted, or an operator has closed the user's connections.
	Ended() bool
	// Tags returns the user's current tags.
	Tags() []string
}

// Ended says whether the user has to log in again; see [LoginState].
func (u User) Ended() bool { return u.LoginState != nil && u.LoginState.Ended() }

// MayImpersonate says whether the user may publish with another user's user-id now.
func (u User) MayImpersonate() bool {
	if u.LoginState != nil {
		return slices.Contains(u.LoginState.Tags(), TagImpersonator)
	}
	return u.Impersonator
}

// Rights are the permissions of a user who is known to an external service, and not to the cluster's metadata.
type Rights interface {
	// Allows reports whether the permission is granted. It returns false if the service cannot be reached. It returns within ten seconds,
	// and at once if the same question was asked recently. It may be called from any goroutine.
	Allows(PermissionQuery) bool
}

// PermissionQuery asks for a permission.
type PermissionQuery struct {
	Kind       string // the kind of resource; see the Kind constants
	VHost      string
	Permission string // configure, write or read; not for a virtual host
	Name       string // of the queue or exchange
	RoutingKey string // only for KindTopic
	Address    string // only for KindVHost: the client's address without its port
	ClientID   string // see User
	Delayed    bool   // KindTopic: the exchange is a delayed one that routes by topic
}

// CanSubstitute reports whether a value, such as the user's name, may be substituted for its variable in the pattern of a permission. A topic
// permission to read is matched against a binding key. There, a value with the word * or # would act as a wildcard, and so cover the topics
// of all clients.
func (q PermissionQuery) CanSubstitute(value string) bool {
	if q.Kind != KindTopic || q.Permission != "read" {
		return true
	}
	return !slices.ContainsFunc(strings.Split(value, "."), func(word string) bool { return word == "*" || word == "#" })
}

// CanSubstituteClientID reports whether the client has an identifier that may be substituted for its variable; see CanSubstitute.
func (q PermissionQuery) CanSubstituteClientID() bool {
	return q.ClientID != "" && q.CanSubstitute(q.ClientID)
}

// The values of PermissionQuery.Kind.
const (
	KindVHost    = "vhost" // whether the virtual host may be used at all
	KindQueue    = "queue"
	KindExchange = "exchange"
	KindTopic    = "topic" // a routing key with an exchange that routes by topic
)

// ExpiringCredential is a credential that expires, such as a token. Its methods may be called from any goroutine.
type ExpiringCredential interface {
	// Expires is when the login ends.
	Expires() time.Time
	// Renew replaces the credential with a new secret of the same user. The error says why the secret was refused.
	Renew(ctx context.Context, secret string) error
}

// ConnectionInfo describes a connection. It does not change once the vhost is open. TLS is nil for an unencrypted connection.
type ConnectionInfo struct {
	ID               uint64 // unique in the life of the door, from 1
	Protocol         string // with its version, as operators see it; "" is AMQP 0-9-1
	Remote, Local    net.Addr
	User             User
	VHost            string
	Mechanism        string
	ClientProperties Table
	FrameMax         uint32 // octets, negotiated
	ChannelMax       uint16 // negotiated
	HeartbeatSeconds uint16 // negotiated, 0: off
	TLS              *tls.ConnectionState
	// Details are properties that appear only in the protocol's own list of connections.
	Details Table
	// RemoteName and LocalName are shown instead of the IP addresses, unless they are empty.
	RemoteName, LocalName string
	Connected             clock.Real // when the connection was accepted
	Direct                bool       // the connection comes from within this process; see Client.LocalUser
}

// Name is the connection's name as operators see it: "peer:port -> host:port".
func (c ConnectionInfo) Name() string {
	return withoutBrackets.Replace(shownAddress(c.Remote, c.RemoteName) + " -> " + shownAddress(c.Local, c.LocalName))
}

// shownAddress formats an address as host:port, with name in place of the IP address unless name is empty.
func shownAddress(a net.Addr, name string) string {
	if name == "" {
		return fmt.Sprint(a)
	}
	_, port := hostPort(a)
	return fmt.Sprintf("%s:%d", name, port)
}

var withoutBrackets = strings.NewReplacer("[", "", "]", "")

// Session is one connection's use of one vhost: it owns the connection's exclusive queues.
type Session interface {
	// OpenChannel begins a channel. It is called on the channel's goroutine. The backend may use the sink from now until
	// the channel's Close has returned (later uses are ignored). Exactly one Close follows if err is nil.
	OpenChannel(ctx context.Context, c ChannelInfo, sink Sink) (ChannelBackend, error)
	// UpdateSecret is connection.update-secret (a RabbitMQ extension).
	UpdateSecret(ctx context.Context, secret, reason string) error
	// Close is called once, after all channels were closed; the client's connection.close is answered when it returns,
	// so exclusive queues should be gone by then.
	Close(ctx context.Context)
}

// ChannelInfo names a channel.
type ChannelInfo struct {
	Connection uint64 // ConnectionInfo.ID
	Number     uint16 // chosen by the client, and reused after a close
	ID         uint64 // unique within the connection, from 1, never used again
}

// ChannelBackend carries out the requests of one channel. All methods except Drained are called on the channel's goroutine, in the order in
// which the client sent the requests. The caller has already resolved the name "" (the last declared queue), generated server-side names,
// and checked for reserved prefixes and the default exchange.
type ChannelBackend interface {
	// Publish routes one message and hands it to its queues. It must return quickly and never wait for a queue. If p.Seq is not 0, exactly
	// one Sink.Confirm follows, possibly before Publish returns, and even if the message is unroutable; for a mandatory message,
	// Sink.Return then comes first. An error closes the channel instead ([NotFound] for a missing exchange).
	//
	// A non-nil wait applies back-pressure. The message itself is accepted, but the channel processes nothing else until wait is closed,
	// and soon the client's connection is no longer read. A protocol with links pauses only the message's link.
	Publish(p Publish) (wait <-chan struct{}, err error)
	// Check returns the error that Publish would return now. It is called when a publish is added to a transaction.
	Check(p Publish) error
	// Settle applies an outcome to deliveries, in the order of their delivery tags. tokens is valid only during the call. Settle must not
	// wait for a queue. Each token is settled at most once. The backend tracks its unsettled deliveries, and requeues them when the channel
	// closes.
	Settle(o Outcome, tokens []Token)
	// Flush ends a series of Publish and Settle calls, and makes the backend send the work that it has batched. It is called before the
	// channel waits for anything, and before any other method except Get, which sends that work with its request.
	Flush()

	ExchangeDeclare(ctx context.Context, d ExchangeDeclare) error
	ExchangeDelete(ctx context.Context, d ExchangeDelete) error
	// ExchangeBind and ExchangeUnbind: Binding.Destination is an exchange.
	ExchangeBind(ctx context.Context, b Binding) error
	ExchangeUnbind(ctx context.Context, b Binding) error
	QueueDeclare(ctx context.Context, d QueueDeclare) (QueueInfo, error)
	// QueueDelete returns the number of messages that were in the queue. Deleting a missing queue is not an error.
	QueueDelete(ctx context.Context, d QueueDelete) (uint32, error)
	// QueuePurge returns the number of messages dropped.
	QueuePurge(ctx context.Context, queue string) (uint32, error)
	// QueueBind and QueueUnbind: Binding.Destination is a queue.
	QueueBind(ctx context.Context, b Binding) error
	QueueUnbind(ctx context.Context, b Binding) error

	// Consume attaches a consumer. Deliveries may begin before it returns; they reach the client after consume-ok.
	Consume(ctx context.Context, c Consume) error
	// Cancel detaches a consumer. No Deliver for the tag begins after Cancel has returned. The consumer's unsettled deliveries stay valid.
	Cancel(ctx context.Context, tag string) error
	// Get takes one message; ok is false if the queue is empty.
	Get(ctx context.Context, queue string, noAck bool) (g GetResult, ok bool, err error)
	// Qos sets the prefetch limit for all consumers of the channel together (global=true, in RabbitMQ's meaning). A basic.qos with
	// global=false arrives here as 0, which means no limit, and its count becomes the Consume.Prefetch of later consumers.
	Qos(ctx context.Context, globalPrefetch uint16) error

	// Drained reports that deliveries to the consumer were written to the client's socket or to the connection's small send buffer, which
	// reopens the consumer's window (see Consume). The connection's writer calls it, possibly during or after any other method, even Cancel
	// and Close. It must not block. It may call the Sink.
	Drained(tag string, messages int, bytes int64)
	// Close ends the channel. It detaches the consumers and requeues unsettled deliveries, while accepted publishes continue on their way.
	// The client's channel.close is answered when Close returns. ctx limits the wait.
	Close(ctx context.Context)
}

// Sink receives the backend's deliveries, confirms and other events for one channel. Its methods may be called from any goroutine, never
// block (they take one short lock) and never call the backend. The events from one goroutine reach the client in order, except that later
// events may overtake a confirm.
type Sink interface {
	// Deliver hands over deliveries to consumers of this channel; ds is valid only during the call. The backend must respect each
	// consumer's window. A delivery to an unknown tag is ignored (its unsettled message is requeued by Close at the latest).
	Deliver(ds []Delivery)
	// Confirm reports that publishes were accepted for good (basic.ack) or were not (basic.nack), in any order. Numbers that were already
	// confirmed, or never published, are ignored.
	Confirm(seqs []uint64, ok bool)
	// Return gives a mandatory message back (basic.return); code and text such as 312, NO_ROUTE.
	Return(code uint16, text string, m message.Message)
	// ConsumerCancelled reports that the server has detached the consumer (queue deleted, failover). Clients that announced
	// consumer_cancel_notify get a basic.cancel. No Deliver for the tag may follow.
	ConsumerCancelled(tag string)
	// Fail closes the channel, or the connection if Error.IsConnectionError says so, with the error; Close is called as usual.
	Fail(err error)
}

// Token is the backend's name for a delivery. This package hands it back in Settle and does not look inside.
type Token struct {
	Ref any // for example, a pointer to the backend's handle of the queue
	Pos uint64
}

// Delivery is a message on its way to a consumer.
type Delivery struct {
	ConsumerTag string
	Token       Token // not handed back if the consumer is no-ack
	// Position is the message's place in its queue, which stays the same when the message is delivered again; 0: it has none.
	Position    uint64
	Redelivered bool
	Message     message.Message
}

// GetResult is the answer to basic.get.
type GetResult struct {
	Token       Token // not handed back if no-ack
	Redelivered bool
	Message     message.Message
	Messages    uint32 // the number of ready messages that remain in the queue
}

// Outcome is what a client decided about deliveries.
type Outcome uint8

const (
	// Acked means that the client has processed the message: basic.ack.
	Acked Outcome = iota + 1
	// Rejected means that the message is not requeued, but dropped or dead-lettered.
	Rejected
	// Requeued means that the client asks for the message to be delivered again: basic.nack with requeue, basic.recover.
	Requeued
	// Released means that the message goes back to its old position, in any type of queue.
	Released
	// Unseen is like Released, for a delivery that never reached the client and so does not count as an attempt.
	Unseen
	// Failed is like Requeued, after a failed attempt: basic.reject with requeue.
	Failed
	// Abandoned is like Released, after a failed attempt.
	Abandoned
	// AutoAcked is like Acked, but the client has not said so: the delivery was sent pre-settled, or the client does not want it.
	AutoAcked
)

// Publish is one message from a client.
type Publish struct {
	Seq       uint64 // in confirm mode: 1, 2, 3, … of this channel; 0: no confirm wanted
	Mandatory bool
	// Retain makes the message also the retained message of its routing key; see Device.EnsureRetainedTable.
	Retain bool
	// Deferred means that the message is checked, counted and retained now, but reaches its queues only through SessionStore.Release.
	Deferred bool
	// Message has validated and scanned properties (Expiry is the arrival time plus the expiration). Its Exchange and RoutingKey say where
	// it goes. Body and Properties share no memory with the connection's buffers, and may be kept.
	Message message.Message
}

// ExchangeDeclare is exchange.declare. A Passive declaration only checks that the exchange exists, and fails with [NotFound] otherwise.
type ExchangeDeclare struct {
	Name, Type                             string
	Passive, Durable, AutoDelete, Internal bool
	Arguments                              Table
}

// ExchangeDelete is exchange.delete; [PreconditionFailed] if IfUnused and it has bindings.
type ExchangeDelete struct {
	Name     string
	IfUnused bool
}

// Binding is a binding to add or remove.
type Binding struct {
	Destination, Source, RoutingKey string
	Arguments                       Table
}

// QueueDeclare is queue.declare. Exclusive queues belong to the session.
type QueueDeclare struct {
	Name                                    string
	ServerNamed                             bool // Name was generated here (amq.gen-…)
	Passive, Durable, Exclusive, AutoDelete bool
	Arguments                               Table
}

// QueueInfo answers queue.declare.
type QueueInfo struct {
	Name      string
	Messages  uint32 // the number of ready messages
	Consumers uint32
	Created   bool // this declaration has created the queue
}

// QueueDelete is queue.delete.
type QueueDelete struct {
	Name              string
	IfUnused, IfEmpty bool
}

// Consume is basic.consume.
//
// The window limits the deliveries in flight to the consumer: those passed to Sink.Deliver and not yet reported by Drained. The backend
// keeps at most WindowMessages in flight, and starts no delivery while their bodies add up to WindowBytes or more. The window also applies
// to no-ack consumers, and is in addition to Prefetch, which limits unsettled deliveries.
type Consume struct {
	Queue, Tag                string
	NoLocal, NoAck, Exclusive bool
	Prefetch                  uint16 // 0: no limit
	Arguments                 Table
	WindowMessages            int
	WindowBytes               int64
	// KeepsUnwritten makes a NoAck consumer's messages stay in their queue until Drained reports that they were written to the client.
	KeepsUnwritten bool
	// Credited means that the consumer receives only as many messages as LinkBackend.Allow grants.
	Credited bool
}
