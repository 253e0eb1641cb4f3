package mirror

import (
	"errors"
	"iter"

	"warren/dataplane/gm"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// Ring is this node's member of the queue's replication ring (package gm), as a Replica uses it: the gm driver's member, or a gm.Group in a
// simulation. Its outputs (all kinds but gm.Send and gm.ResetLink) come back through Replica.Output, in order and never from within a call
// of Ring.
type Ring interface {
	// Install hands over the next view. Views come in order, each once. A later Broadcast belongs to that view.
	Install(v gm.View) error
	// Broadcast sends payload, which the ring keeps, to all members, and returns the message's number. It fails with gm.ErrWindowFull if a
	// message of class Bulk does not fit now. A gm.WindowOpen follows then.
	Broadcast(class gm.Class, payload []byte) (number uint64, err error)
	// BroadcastParts is Broadcast of head followed by tail.
	BroadcastParts(class gm.Class, head, tail []byte) (number uint64, err error)
	// Full reports whether a message of class Bulk would not fit now. If so, a gm.WindowOpen follows.
	Full() bool
	// MarkLazy says that nobody waits for this member's newest message, so it may be sent a few milliseconds later, with others.
	MarkLazy(number uint64)
	// MarkAwaited says that sender waits until all members have received its message with this number, whether or not it is on disk.
	MarkAwaited(sender gm.Member, number uint64)
	// Persisted says that all of sender's messages up to number are durable here. Senders that have left are ignored.
	Persisted(sender gm.Member, number uint64)
	// Leave ends the membership; no output follows.
	Leave()
}

// Env is the interface through which a Replica uses its node. It is called on the goroutine that called the Replica. None of its methods
// may call the Replica back, apart from BecameMaster, whose result receives later events.
type Env interface {
	// JoinRing makes this node's member of the queue's group; the first Install follows.
	JoinRing(self gm.Member) (Ring, error)
	// Propose sends a command to the metadata leader and does not wait: MirrorSynchronised, MirrorUnsynchronised, MasterActing,
	// TransferMaster or KeepMaster. A success shows in the next Assign; a failure, a refusal included, is reported with
	// Replica.ProposalFailed.
	Propose(c state.Command)
	// LeasesHeld reports whether this node holds an unexpired lease from the node of every other member of the queue's view, and of each
	// joining mirror for which MirrorReady was proposed (metadata.md, never two masters). It is called once per Flush.
	LeasesHeld() bool
	// IncarnationUp reports whether this node's metadata count that incarnation of the node as up.
	IncarnationUp(node string, incarnation uint64) bool
	// SetAside quarantines the queue's whole store. It closes the store after a final sync, keeps the content where an operator can find
	// it, and opens an empty store in its place.
	SetAside(Quarantine) (backingqueue.Queue, error)
	// SetAsidePart quarantines entries that the copy is about to drop, so that an operator can find them. It returns when they are on disk.
	SetAsidePart(label Quarantine, entries iter.Seq2[backingqueue.Entry, error]) error
	// SendSync sends a message, head followed by rest, directly to another member and in order. The callee may keep head. The caller reuses
	// rest once the receiver has answered. The receiving Replica gets the message in one piece through SyncMessage. The result is false if
	// the member cannot be reached now. LinkDown reports when messages may have been lost with a link.
	SendSync(to gm.Member, head, rest []byte) bool
	// BecameMaster says that this node's copy is the master from now on. Backing may be used, and its events go to the returned value.
	BecameMaster(t Term) queue.Events
	// Resigned says that the copy is no longer the master, or has suspended its operations. No event follows, and every Backing call fails
	// with ErrNotActing until the next BecameMaster.
	Resigned(r Resignation)
	// Report passes on an event for the operator's log. Each event is reported once.
	Report(e Event)
}

// Status of a queue in the metadata.
type Status uint8

const (
	Running Status = iota + 1
	// Down means that no copy is fit to be master (metadata.md, promotion).
	Down
	Deleted
)

// Assignment is what the metadata say of the queue. Each change of the view, master, epoch, status or who is synchronised
// is handed to Replica.Assign, in the order of the Raft log.
type Assignment struct {
	// Mirrored is set if a policy mirrors the queue. Otherwise View holds the master alone, and no ring is used.
	Mirrored bool
	Status   Status
	// View is the members that are up, in age order.
	View gm.View
	// Synchronised[i] says whether View.Members[i] is synchronised. A missing element counts as false.
	Synchronised []bool
	// Master is one of View.Members while Status is Running.
	Master gm.Member
	Epoch  uint64
	// LastLossEpoch is the epoch of the last promotion that counted a loss, or 0 if there was none. It equals Epoch if the present
	// promotion did.
	LastLossEpoch uint64
	// LastGapEpoch is state.Queue.LastGapEpoch.
	LastGapEpoch uint64
	// Predecessor is the master before the promotion of LastLossEpoch. It is zero if this node does not know that master.
	Predecessor Predecessor
	// ReportsFollowing says that the metadata await a state.ReportFollowing for the present promotion. With MayWithdraw, they take the
	// promotion back if the copy was not following. With Provisional, the copy may act only once that report or MasterActing is committed.
	ReportsFollowing, MayWithdraw, Provisional bool
	// OrdersGroups says that the queue has ordered groups.
	OrdersGroups bool
	// Holders are the nodes of the holders. ReleasesHolders says that the metadata accept state.ReleaseHolder.
	Holders         []string
	ReleasesHolders bool
	// Recovering is set if the master continues a queue that was down (state.RecoverQueue). It may act only once its command MasterActing
	// is committed.
	Recovering bool
	// MissedPreviousEpoch is set unless this node is known to have followed the previous epoch's master until the queue went down.
	MissedPreviousEpoch bool
	// Late is set if the queue has continued after an outage without comparing this copy, which may therefore hold confirmed messages that
	// the queue lacks. It comes from state.Queue.LateCopyAt.
	Late state.LateCopy
	// Purge is the last purge that an absent copy may have missed, or nil.
	Purge *state.Purge
	Sync  SyncPolicy
	// AutoSyncNodes are the nodes whose mirrors are synchronised without being asked, even if Sync is not Automatic. Temporary are the
	// nodes of stand-ins, mirrors that only give confirms a second disk for a while; Sync.Automatic does not apply to them.
	AutoSyncNodes, Temporary []string
	// With TwoDisks, a persistent message is confirmed only when a mirror has it too, unless Replica.ConfirmAlone says otherwise.
	TwoDisks bool
	// Durable makes a copy durable that was opened as transient, because its queue has been altered. View has a new version then.
	Durable bool
	// StoreAll makes the master publish every message as persistent, whatever its delivery mode.
	StoreAll bool
	// With ConfirmConsumed, a message that a consumer has acknowledged is confirmed without waiting for the disks.
	ConfirmConsumed bool
	// Keep says which removed messages the copies keep for a replay.
	Keep backingqueue.Keep
}

// Term describes one master's period in office.
type Term struct {
	Epoch    uint64
	FirstSeq uint64 // the first position that this master assigns
	// HandedOver is set if this copy has seen the previous master end its epoch, and so has received all of that master's operations.
	HandedOver bool
	// MissedEpochs is set if this copy continues from its disk, and the queue has had masters that the disk knows nothing of.
	MissedEpochs bool
	// Lossy is set if this copy was promoted without being synchronised.
	Lossy bool
	// Lost is how many messages of the old master this copy is known to lack, not counting those that were in flight. It is -1 if the
	// number is unknown.
	Lost int
	// New is set if there was no earlier epoch, so no message of this queue can have been delivered.
	New bool
}

// Resignation says why a term ended.
type Resignation uint8

const (
	// Suspended means that a planned move is under way. If the move fails, BecameMaster follows with a new epoch, and otherwise Deposed.
	Suspended Resignation = iota + 1
	// Deposed means that another member is master, and this copy stays as a mirror.
	Deposed
	// Stopped means that the copy was expelled, deleted or closed. Pending publishes are to be nacked if the queue is deleted.
	Stopped
)

func (r Resignation) String() string {
	switch r {
	case Suspended:
		return "suspended"
	case Deposed:
		return "deposed"
	case Stopped:
		return "stopped"
	}
	return "unknown"
}

// Role is what a copy is at present.
type Role uint8

const (
	// Idle means that the copy is not in a view yet.
	Idle Role = iota
	Mirror
	// Promoting means that the copy was named master, but does not act yet. It waits for the last messages of departed members, for leases
	// to expire, for the old master's MasterEnds, or for a commit.
	Promoting
	// Master means that the copy acts as master.
	Master
	// Ending means that the master has broadcast MasterEnds for a planned move, and accepts no operation.
	Ending
	// Expelled means that the copy is not in the newest view, was deleted, or has failed. The role is final.
	Expelled
)

func (r Role) String() string {
	return [...]string{"idle", "slave", "promoting", "master", "ending", "expelled"}[r]
}

// EventKind names an Event.
type EventKind uint8

const (
	// Promoted says that this copy acts as master under Epoch. Messages is how many it holds.
	Promoted EventKind = iota + 1
	// PromotedWithLoss is like Promoted, for a copy that was not synchronised. Messages is how many are lost, or -1 if that is unknown.
	PromotedWithLoss
	// MasterStopped says that the term of Epoch ended in good order. Member is the successor.
	MasterStopped
	// Discarded says that messages from this copy's earlier membership were dropped, because the master has all confirmed messages.
	Discarded
	// SetAside is like Discarded, but the messages are kept on disk, because a loss was counted while this copy was away.
	SetAside
	// BaselineKnown says that this mirror receives all operations from now on. Messages is how many older messages of the master it lacks.
	BaselineKnown
	// Defect says that the copy has seen a violation of the protocol, and protects itself. Detail describes the violation.
	Defect
	// SyncStarted says that this master begins to synchronise Member. Messages estimates how many messages the master holds from before
	// Member joined.
	SyncStarted
	// SyncDone says that Member has all messages. Messages is how many were sent.
	SyncDone
	// SyncCancelled says that an operator has cancelled the synchronisation.
	SyncCancelled
	// SyncInterrupted says that the synchronisation of Member has ended early, and is tried again later. Detail says why.
	SyncInterrupted
	// Lost says that this master's disk has lost Messages that no other copy is known to have. Detail gives their positions.
	Lost
	// LostMessagesRecovered says that another copy had Messages that counted as lost.
	LostMessagesRecovered
	// WasExpelled says that the copy has stopped because it is no longer in the view.
	WasExpelled
)

// Event is an entry for the operator's log; see Env.Report.
type Event struct {
	Kind     EventKind
	Epoch    uint64
	View     uint64
	Member   gm.Member
	Messages int
	AtLeast  int // for PromotedWithLoss: the messages known to be lost, even if Messages is -1
	Detail   string
}

// Errors that callers may test for.
var (
	// ErrNotActing means that the operation was not carried out, because this copy is not an acting master.
	ErrNotActing = errors.New("not the acting master")
	// ErrUnknownOrigin means that AttachOrigin has not been called for the origin, or CloseOrigin has.
	ErrUnknownOrigin = errors.New("origin is not attached")
	// ErrStopped means that the copy was expelled, deleted or closed, or has failed.
	ErrStopped = errors.New("queue copy has stopped")
	// ErrNoTarget means that the member to hand over to is not a synchronised mirror of the view.
	ErrNoTarget = errors.New("not a synchronised mirror")
	// ErrDefect means that a ring message cannot be decoded, or violates the protocol.
	ErrDefect = errors.New("protocol defect")
)

// Config holds the parameters of New.
type Config struct {
	Queue       backingqueue.ID
	VHost, Name string // for errors
	Node        string
	Incarnation uint64
	// Durable is set if the queue survives a restart. Persistent messages are then confirmed when they are on disk.
	Durable bool
	// Log is set if the queue is a stream, whose readers expect no gaps.
	Log bool
	// Store is this node's open store of the queue, which the Replica closes. Recovery is what opening the store has found.
	Store    backingqueue.Queue
	Recovery backingqueue.Recovery
	// Outdated is set if the node has run on another store since this copy was written, so the copy may lack any later change.
	Outdated bool
	Env      Env
	// Gate decides when this copy, as master, may copy messages to or from a mirror. If it is nil, copying is always allowed.
	Gate Gate
	// MayFill reports whether a synchronisation may add so many bytes to the disk of this copy, as a mirror. If it is nil,
	// a synchronisation may take all that the store admits.
	MayFill func(bytes int) bool
	// Calendar is the clock by which the copy records when messages arrive. If it is nil, the copy does not record that.
	Calendar Calendar
	// Limits has every field set (Limits.WithDefaults), and may be shared between copies. nil: the defaults.
	Limits *Limits
}
