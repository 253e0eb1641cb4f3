package session

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/info/traffic"
	"warren/dataplane/base/memory"
	"warren/dataplane/broker/clients/firehose"
	"warren/dataplane/broker/cluster/events"
	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/door"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/stream"
	"warren/metadata/base/retry"
	"warren/metadata/base/rwlock"
	"warren/metadata/state"
)

// Node is what sessions need of their node.
type Node interface {
	// View reads the metadata.
	View(func(*state.State))
	// Propose has the cluster execute a command, and returns when every reachable node has applied it, so that a client that continues on
	// another node sees its change. The error is a *state.Error if the command was refused.
	Propose(context.Context, state.Command) (state.Result, error)
	// CatchUp returns when View and the routes show every change that any node has acknowledged before the call. Like Propose, it fails on
	// a node that has been declared down, which may have missed that a permission was withdrawn.
	CatchUp(context.Context) error
	// Refresh is like CatchUp, but only for removals: whatever View shows afterwards does exist. It usually asks no other node.
	Refresh(context.Context) error
	// AwaitRoute returns when every node that serves knows a queue, exchange or binding.
	AwaitRoute(context.Context, state.Route) error
	// Backpressure returns a channel that is closed when the node's store can take more messages, or nil if it can now.
	Backpressure() <-chan struct{}
	// Up says whether the metadata count an incarnation of a node as up.
	Up(protocol.NodeID) bool
	// SendReply hands a message to TakeReply of another node. It does not wait; ok is false if the message cannot be sent. If wait is not
	// nil, the link is full, and the publisher should send nothing more before wait is closed.
	SendReply(to protocol.NodeID, m *message.Message) (ok bool, wait <-chan struct{})
	// AwaitsReplies calls Service.AwaitsReplies on another node. It returns true if that node cannot be asked.
	AwaitsReplies(ctx context.Context, node protocol.NodeID, name string) bool
}

// Config configures a Service. Every field is required unless its comment says otherwise.
type Config struct {
	Log    *slog.Logger
	Self   protocol.NodeID
	Node   Node
	Routes *routing.Table
	Queues *queueproxy.Table
	// Peek reads the first messages of a queue, which stay in it. ctx has to end when they are no longer needed.
	Peek func(ctx context.Context, q *state.Queue, count int) ([]message.Message, error)
	// AwaitsCopy reports whether a queue has lost messages that another copy may still bring back.
	AwaitsCopy func(ctx context.Context, q *state.Queue) (bool, error)
	// ReadStream returns a reader that is positioned at the start of a stream's consumer.
	ReadStream func(ctx context.Context, q *state.Queue, start stream.Start, filter *stream.Filter) (StreamReader, error)
	// Removals records purges and deletions. It may be nil.
	Removals *removals.Recorder
	// DeletionRecord returns the description with which a queue's deletion is kept, or nil if it is not kept. It may be nil.
	DeletionRecord func(*state.Queue, *removals.Removal) *state.Deletion
	// Count asks the masters of queues how many messages they hold, and waits only briefly.
	Count func(context.Context, []*state.Queue) removals.Count
	// MayHoldMessages returns false if a queue is known to be empty without asking its master. If it is nil, no master is asked.
	MayHoldMessages func(*state.Queue) bool
	// Declare is what declarations need to know of the node.
	Declare declare.Node
	// ConsumerWindow is how many direct replies or messages of a stream may be under way to a consumer whose client has not read them.
	ConsumerWindow int64
	// Pools and Pager are the node's memory limits. If they are left out, nothing is limited.
	Pools memory.Pools
	Pager *outgoing.Pager
	// Traffic counts what clients do with messages.
	Traffic *traffic.Registry
	// Tracer receives the messages of the virtual hosts that are traced.
	Tracer *firehose.Publisher
	// Event, if not nil, reports events of channels and consumers to observers. It calls fields only if there is an observer.
	Event func(name string, fields func() []any)
	// EventVhost is the virtual host in which an administrator's binding creates the event exchange.
	EventVhost string
	// StallTimer measures how long the cluster has waited for its disks. It may be nil.
	Stalls *retry.StallTimer
}

// Service carries out what clients ask for during one incarnation of the node. All methods may be called from any goroutine.
type Service struct {
	cfg           Config
	users         atomic.Uint64 // grows when users or permissions change
	connections   atomic.Uint64 // the last Session.Number that was given out
	replies       replies
	owners        owners
	declarers     declarers
	summarised    *slog.Logger // for warnings that a client can repeat at will
	loggedReasons sync.Map     // the reasons of the warnings that were logged already
	// retaining is read-locked from the routing of a retained message until the table's proxy has that message.
	retaining rwlock.Mutex
}

// New makes a service.
func New(cfg Config) *Service {
	if cfg.Pager == nil {
		cfg.Pager = outgoing.NewPager(outgoing.Config{})
	}
	return &Service{
		cfg: cfg, summarised: events.Summarised(cfg.Log), replies: replies{byName: map[string]*replyConsumer{}}, owners: owners{open: map[uint64]bool{}},
		declarers: declarers{accepted: map[*Session]*acceptedDeclarations{}, refused: map[refusedClient]*refusedDeclaration{}},
	}
}

// firstOccurrence reports whether this is the first warning with the note's reason. Clients may declare a queue without a name for
// each request, which must not flood the log.
func (s *Service) firstOccurrence(note declare.Note) bool {
	_, known := s.loggedReasons.LoadOrStore(note.Reason, true)
	return !known
}

// UsersChanged must be called when users or permissions have changed. It makes the connections check their rights anew.
func (s *Service) UsersChanged() { s.users.Add(1) }

// QueueCommand makes the command that declares a queue through this node. The error is an *door.Error.
func (s *Service) QueueCommand(vhost string, d door.QueueDeclare, owner state.Owner) (*state.DeclareQueue, error) {
	d, at, err := s.resolve(vhost, d)
	if err != nil {
		return nil, err
	}
	cmd, err := declare.Queue(vhost, d, owner, at, rand.Uint64())
	if err != nil {
		return nil, err
	}
	if _, exists := s.cfg.Routes.Queue(vhost, d.Name); exists {
		return cmd, nil
	}
	if err := declare.CheckLimits(cmd.Arguments); err != nil {
		return nil, door.Errorf(door.PreconditionFailed, "invalid arguments for queue '%s' in vhost '%s': %v", d.Name, vhost, err)
	}
	return cmd, nil
}

// resolve completes a declaration with the queue's type, which may come from a default, and returns the node's settings that apply
// to the declaration.
func (s *Service) resolve(vhost string, d door.QueueDeclare) (_ door.QueueDeclare, at declare.Node, err error) {
	s.cfg.Node.View(func(st *state.State) { d, at, err = declare.Resolve(st, vhost, d, s.cfg.Declare) })
	return d, at, refusal(err)
}

// DeclareNode is what declarations need to know of the node.
func (s *Service) DeclareNode() declare.Node { return s.cfg.Declare }

// NoteConsumer records that an auto-delete queue had a consumer, so that a new master knows it.
func (s *Service) NoteConsumer(ctx context.Context, q *state.Queue) error {
	if q.Exclusive { // an exclusive queue never gets another master
		return nil
	}
	_, err := s.cfg.Node.Propose(ctx, &state.SetHadConsumers{Queue: q.ID})
	if errors.Is(err, state.ErrNotFound) {
		return nil
	}
	return refusal(err)
}

// proxy returns this node's handle for a queue, wherever its master is.
func (s *Service) proxy(q *state.Queue) *queueproxy.Proxy {
	return s.cfg.Queues.Proxy(backingqueue.ID(q.ID))
}

// ConsumerTimeout is door.Config.QueueTimeout. It returns the consumer timeout of the queue that a delivery's Token.Ref stands
// for; ok is false if the queue sets none.
func (s *Service) ConsumerTimeout(ref any) (timeout time.Duration, ok bool) {
	var q *state.Queue
	s.cfg.Node.View(func(st *state.State) { q, ok = st.QueueByID(uint64(queueOf(ref).ID())) })
	if !ok {
		return 0, false
	}
	ms, ok := declare.ConsumerTimeout(q)
	return time.Duration(ms) * time.Millisecond, ok
}
