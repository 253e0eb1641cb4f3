package queuehost

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"warren/dataplane/base/info/traffic"
	"warren/dataplane/base/memory"
	"warren/dataplane/broker/queues/deadletter"
	"warren/dataplane/gm"
	"warren/dataplane/gm/driver"
	"warren/dataplane/link"
	"warren/dataplane/mirror"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/base/clock"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// Metadata is what a Host needs of the metadata.
type Metadata interface {
	View(func(*state.State))
	// Propose has a command executed. A refusal is in the result.
	Propose(context.Context, state.Command) (state.Result, error)
	IsLeader() bool
}

// Leases is the node's knowledge of leases (docs/design/metadata.md, Never two masters).
type Leases interface {
	// Now reads the clock of the leases.
	Now() time.Duration
	// HeldUntil is when the lease ends that this node holds from another; 0: it holds none.
	HeldUntil(node string, incarnation uint64) time.Duration
	// WaitApplied returns when the leases know what the log says of nodes up to index.
	WaitApplied(ctx context.Context, index uint64) error
	// OutstandingUnfenced is how long the longest lease still runs that this node granted to one that was declared down without
	// being fenced.
	OutstandingUnfenced() time.Duration
}

// Peers are the links to the other nodes; see link.Transport.
type Peers interface {
	Call(ctx context.Context, node, method string, body []byte) ([]byte, error)
	Queue(to link.PeerID, f link.Flow, kind link.FrameKind, parts ...[]byte) (room int, err error)
	Flush(to link.PeerID)
	Send(node string, kind link.FrameKind, parts ...[]byte) error
	Traffic() (sent, received uint64)
	Received(node string) uint64
	RoundTrip(node string) time.Duration
	Timeout(work time.Duration) time.Duration
	Peer(node string) (link.PeerInfo, bool)
}

// Clients is the clients' side of queues on this node and, through it, on the others.
type Clients interface {
	deadletter.Targets
	// PublishMoved is Publish for the messages that an operator moves.
	PublishMoved(target backingqueue.ID, all []origin.Moved)
	// Send hands a message of the queue process to the clients' side on a node; it does not wait. Messages keep their order. room is how
	// many bytes more the way there takes now. If it is not positive, Host.LinkRoom follows, or the link's end.
	Send(queue backingqueue.ID, to protocol.NodeID, m protocol.Message) (room int64)
	// NoteConsumer records that an auto-delete queue had a consumer.
	NoteConsumer(context.Context, *state.Queue) error
	// DeleteUnused deletes a queue unless it has been used by now. Error: ErrKept.
	DeleteUnused(context.Context, *state.Queue) error
}

// Config says what a Host works with. Nothing may be left out but the limits.
type Config struct {
	Self     protocol.NodeID
	Log      *slog.Logger
	Store    *store.Store
	Rings    *driver.Host
	Metadata Metadata
	Leases   Leases
	Clock    clock.Source
	Peers    Peers
	Clients  Clients
	// PauseEnded is when the node's last pause ended, by Clock; 0: it has had none. It may be nil.
	PauseEnded func() clock.Even
	// Leaving says whether an incarnation of a node has said that it stops.
	Leaving func(node string, incarnation uint64) bool
	// Block says why the publishers of a virtual host wait, and since when; "" if they do not. It may be nil.
	Block func(vhost string) (reason string, since time.Time)
	// Crashed: this node's last process crashed, and what it noted of deliveries may be missing.
	Crashed bool
	// PowerLost is the last incarnation of this node that a failure of its machine has ended; 0: none.
	PowerLost uint64
	// OutdatedBefore is datadir.Identity.OutdatedBefore. It may be nil.
	OutdatedBefore func() uint64
	// GiveBack is called when messages were set aside that are owed to their queue. It must not wait, and may be nil.
	GiveBack func()
	// Event tells operators of something that only this node knows; fields are names and values in turn.
	Event func(name string, fields ...any)
	// ReplaceLeader has another node elected if that node, which is silent, leads the metadata. nil: no silent or slow mirror is left out.
	ReplaceLeader func(node string)
	// Fail is called when a copy has failed. What it vouched for is in doubt, so the incarnation must end.
	Fail func(error)

	Pools memory.Pools
	// Limping, KeepsMirrors and Stalls are those of detector.Detector. They may be nil.
	Limping      func(node string) bool
	KeepsMirrors func() bool
	Stalls       *retry.Stalls
	// SoundWithout tries whether this node's links are sound enough for the masters of a node with lossy links. It may be nil.
	SoundWithout func(ctx context.Context, lossy string) bool
	// Held reports whether another node has a shortage. Host.Resume follows then. It may be nil.
	Held func(node string, queue backingqueue.ID, s memory.Shortage) bool

	Deaths *traffic.Deaths // counts the messages that queues give up
	// Defects counts the violations of the protocols' invariants that copies have seen. It may be nil.
	Defects *atomic.Uint64

	Lease             time.Duration // how long a lease lasts
	RecoveryWait      time.Duration // before another than the last master goes on with a queue that is down
	ReplaceAfter      time.Duration // before a member that is away is replaced (ha-mode exactly)
	SyncBatch         int           // messages in a batch of a synchronisation where no policy says it
	SyncMaxThroughput uint64        // of each queue's synchronisation in bytes per second; 0: no limit
	// SyncThroughput is how many bytes per second all synchronisations of this node may send together, 0: no limit; it may change at
	// any time. nil: never a limit.
	SyncThroughput func() uint64

	// MirrorLimits are the limits of all copies, and the node's budget of synchronisation. A field that is zero has its default.
	MirrorLimits mirror.Limits
	// QueueLimits and RingLimits are the same for queue processes and for rings.
	QueueLimits queue.Limits
	RingLimits  gm.Config

	// RetainedLimit and RetainedBytes bound the retained messages of each virtual host.
	RetainedLimit, RetainedBytes int64
	// WillGrace is how long clients have to come back once a table of sessions serves again.
	WillGrace time.Duration
	// Behind reports whether the others may have changed the metadata without this node: it is paused, or has not caught up since it
	// stood still. nil: never.
	Behind func() bool
}

// ErrKept means that an unused queue stays, because it is protected, or has just been used again.
var ErrKept = errors.New("the queue is kept from expiring")
