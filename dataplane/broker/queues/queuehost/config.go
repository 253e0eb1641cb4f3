package queuehost

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"warren/dataplane/base/info/traffic"
	"warren/dataplane/base/memory"
	"warren/dataplane/broker/cluster/removals"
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

// Metadata is the part of the cluster's Raft-replicated metadata that a Host uses.
type Metadata interface {
	View(func(*state.State))
	// Propose submits a command and waits until it is applied. A refusal is reported in the result.
	Propose(context.Context, state.Command) (state.Result, error)
	IsLeader() bool
}

// Leases is the node's view of the leases that its [warren/metadata/detector.Detector] grants and holds.
type Leases interface {
	// Now reads the clock of the leases.
	Now() time.Duration
	// HeldUntil returns when the lease ends that this node holds from another node, or 0 if it holds none.
	HeldUntil(node string, incarnation uint64) time.Duration
	// WaitApplied returns once the leases reflect all changes of nodes in the Raft log up to index.
	WaitApplied(ctx context.Context, index uint64) error
	// OutstandingUnfenced returns the remaining time of the longest lease that this node has granted to a node which was declared down but
	// is not known to be dead (fenced).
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

// Clients is the part of the node that connects publishers and consumers to queues, on this node and, through it, on the other nodes.
type Clients interface {
	deadletter.Targets
	// PublishMoved is Publish for the messages that an operator moves.
	PublishMoved(target backingqueue.ID, all []origin.MovedMessage)
	// Send hands a message of the queue process to the clients' side on a node, without waiting. Messages keep their order. room is how
	// many more bytes the link to that node accepts now. If room is not positive, Host.LinkRoom is called later, unless the link ends
	// first.
	Send(queue backingqueue.ID, to protocol.NodeID, m protocol.Message) (room int64)
	// NoteConsumer records that an auto-delete queue had a consumer.
	NoteConsumer(context.Context, *state.Queue) error
	// DeleteUnused deletes an expired queue. It returns ErrNotDeleted if the queue stays, for example because it has been used meanwhile.
	DeleteUnused(context.Context, *state.Queue) error
}

// Config holds the dependencies and settings of a Host, which runs this node's copies of queues. All fields are required, except for the
// limits and those that may be nil.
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
	// PauseEnded returns when the node's last pause ended, by Clock, or 0 if it has had none. It may be nil.
	PauseEnded func() clock.Even
	// IsStopping reports whether an incarnation of a node has announced that it is stopping.
	IsStopping func(node string, incarnation uint64) bool
	// BlockReason returns why the publishers of a virtual host are blocked, and since when. The reason is empty if they are not. It may be nil.
	BlockReason func(vhost string) (reason string, since time.Time)
	// Crashed says that this node's last process crashed, so its record of which messages were delivered may be incomplete.
	Crashed bool
	// PowerLost is the last incarnation of this node that ended with a failure of its machine, or 0.
	PowerLost uint64
	// OutdatedBefore returns the index of the metadata at which the node returned with an outdated store, such as a restored backup, or 0;
	// see datadir.Identity.OutdatedBefore. It may be nil.
	OutdatedBefore func() uint64
	// GiveBack is called when messages were quarantined that should return to their queue automatically. It must not wait, and may be nil.
	GiveBack func()
	// Orphaned is called for a copy that was not open when its queue was deleted, and must remove it from the store. Such a copy may have
	// messages that the queue lacked, like the copy of a node that was away. Orphaned must not wait, and may be nil.
	Orphaned func(backingqueue.ID)
	// Event publishes an event for operators about something that only this node knows. fields alternates names and values.
	Event func(name string, fields ...any)
	// Removals records the messages that go with an auto-delete queue, or that a restore replaces. It may be nil.
	Removals *removals.Recorder
	// DeletionRecord returns the description with which the broker's deletion of a queue is kept, or nil if it is not kept.
	DeletionRecord func(*state.Queue, *removals.Removal) *state.Deletion
	// ReplaceLeader forces a new election if the given node, which has stopped responding, leads the metadata. If it is nil, silent or slow
	// mirrors are never dropped from their rings.
	ReplaceLeader func(node string)
	// Fail is called when the node's store has failed under a copy. The data that the copy was trusted to have is then in doubt, so the
	// incarnation must end.
	Fail func(error)

	Pools memory.Pools
	// HasLossyLinks, KeepsMirrors and Stalls come from the failure detector; see detector.Detector. They may be nil.
	HasLossyLinks func(node string) bool
	KeepsMirrors  func() bool
	Stalls        *retry.StallTimer
	// LinksHealthyWithout tests whether this node's links are good enough to take over the masters of the node lossy, whose links lose packets. It
	// may be nil.
	LinksHealthyWithout func(ctx context.Context, lossy string) bool
	// IsBackpressured reports whether another node is short of a resource, so that the queue must hold back. Host.Resume is called when the shortage
	// ends. It may be nil.
	IsBackpressured func(node string, queue backingqueue.ID, s memory.Shortage) bool

	Deaths *traffic.Deaths // counts the messages that queues discard
	// Defects counts the violations of the protocols' invariants that copies have seen. It may be nil.
	Defects *atomic.Uint64
	// SecondDiskTimeouts counts the times that a master has given up waiting for a second disk. It may be nil.
	SecondDiskTimeouts *atomic.Uint64

	Lease             time.Duration // how long a lease lasts
	RecoveryWait      time.Duration // how long a queue that is down waits for its last master before another copy continues it
	ReplaceAfter      time.Duration // how long a member may be away before it is replaced (ha-mode exactly)
	SyncBatch         int           // messages in a batch of a synchronisation, unless a policy sets the number
	SyncMaxThroughput uint64        // limit for each queue's synchronisation in bytes per second; 0 for no limit
	// SyncThroughput returns how many bytes per second all synchronisations of this node may send together, or 0 for no limit. The result
	// may change at any time. If the function is nil, there is never a limit.
	SyncThroughput func() uint64

	// MirrorLimits are the limits of all copies, and the node's budget for synchronisations. A field that is zero gets its default.
	MirrorLimits mirror.Limits
	// QueueLimits and RingLimits are the corresponding limits for queue processes and for rings.
	QueueLimits queue.Limits
	RingLimits  gm.Config

	// RetainedLimit and RetainedBytes bound the retained messages of each virtual host.
	RetainedLimit, RetainedBytes int64
	// WillGrace is how long MQTT clients have to reconnect, before their wills are published, once the table of sessions serves again.
	WillGrace time.Duration
	// MetadataStale reports whether the other nodes may have changed the metadata without this node, because it is paused, or has not caught up
	// since it stalled. If it is nil, that is never so.
	MetadataStale func() bool
}

// ErrNotDeleted means that an unused queue stays, because it is protected, or has just been used again.
var ErrNotDeleted = errors.New("the queue is kept from expiring")
