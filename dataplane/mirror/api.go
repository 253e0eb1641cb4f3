package mirror

import (
	"errors"
	"iter"

	"warren/dataplane/gm"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// Ring is a member of the queue's group, as a Replica uses it: the gm driver's member, or a gm.Group in a simulation. Its
// outputs (all kinds but gm.Send and gm.ResetLink) come back through Replica.Output, in order and never from within a call of Ring.
type Ring interface {
	// Install hands over the next view. Views come in order, each once; a Broadcast after it belongs to it.
	Install(v gm.View) error
	// Broadcast sends payload, which the ring keeps, to all members and returns the number that it was given.
	// gm.ErrWindowFull: Bulk does not fit now; a gm.WindowOpen follows.
	Broadcast(class gm.Class, payload []byte) (number uint64, err error)
	// BroadcastParts is Broadcast of head followed by tail.
	BroadcastParts(class gm.Class, head, tail []byte) (number uint64, err error)
	// Full says whether Bulk does not fit now; a gm.WindowOpen follows.
	Full() bool
	// Lazy says that nobody waits for the newest own message: it may leave a few milliseconds later, with others.
	Lazy(number uint64)
	// Awaited says that sender waits for the receipt of its message number by all, whatever of it is durable.
	Awaited(sender gm.Member, number uint64)
	// Persisted says that everything of sender up to number is durable here. Senders that have left are ignored.
	Persisted(sender gm.Member, number uint64)
	// Leave ends the membership; no output follows.
	Leave()
}

// Env is what a Replica asks of and tells its node. It is called on the goroutine that called the Replica; apart from
// Acting, whose result is used for later events, none of its methods may call the Replica back.
type Env interface {
	// JoinRing makes this node's member of the queue's group; the first Install follows.
	JoinRing(self gm.Member) (Ring, error)
	// Propose sends a command to the metadata leader and does not wait: MirrorSynchronised, MirrorUnsynchronised, MasterActing,
	// TransferMaster or KeepMaster. A success shows in the next Assign; a failure, a refusal included, is reported with
	// Replica.ProposalFailed.
	Propose(c state.Command)
	// LeasesHeld: this node holds an unexpired lease from the node of every other member of the queue's view, and of each
	// joiner for which MirrorReady was proposed (metadata.md, never two masters). Asked once per Flush.
	LeasesHeld() bool
	// IncarnationUp: the metadata that this node applied counts that incarnation of the node as up.
	IncarnationUp(node string, incarnation uint64) bool
	// SetAside closes the queue's store after a final sync, keeps what it holds where an operator can find it, and
	// opens an empty one in its place.
	SetAside(Quarantine) (backingqueue.Queue, error)
	// SetAsidePart keeps those entries, which the copy is about to drop, where an operator can find them; it returns when
	// they are on disk.
	SetAsidePart(label Quarantine, entries iter.Seq2[backingqueue.Entry, error]) error
	// SendSync sends a message, head and then rest, to another member, beside the ring and in order. Head is kept; rest
	// is changed once the receiver has answered. The Replica there gets it with SyncMessage as one piece. False: there is no way
	// to it now. What is lost with a link is told with LinkDown.
	SendSync(to gm.Member, head, rest []byte) bool
	// Acting: this node's copy is the master from here on; Backing may be used, and events go to what it returns.
	Acting(t Term) queue.Events
	// Resigned: it is not any more (or does not take operations for now); no event follows. Every Backing call fails with
	// ErrNotActing until the next Acting.
	Resigned(r Resignation)
	// Report is something that an operator may want to read in the log; each is told once.
	Report(e Event)
}

// Status of a queue in the metadata.
type Status uint8

const (
	Running Status = iota + 1
	// Down: no copy is fit to be master (metadata.md, promotion).
	Down
	Deleted
)

// Assignment is what the metadata say of the queue. Each change of the view, master, epoch, status or who is synchronised
// is handed to Replica.Assign, in the order of the Raft log.
type Assignment struct {
	// Mirrored: a policy mirrors the queue. False: View holds the master alone and no group is used.
	Mirrored bool
	Status   Status
	// View is the members that are up, in age order.
	View gm.View
	// Synchronised[i] tells of View.Members[i]; missing: false.
	Synchronised []bool
	// Master is one of View.Members while Status is Running.
	Master gm.Member
	Epoch  uint64
	// LastLossEpoch is the epoch of the last promotion that counted a loss, 0: none. Equal to Epoch: this one did.
	LastLossEpoch uint64
	// Predecessor is the master of the epoch before. It is zero if this node does not know that master.
	Predecessor Predecessor
	// Recovering: the master was named by RecoverQueue and MasterActing is not committed yet.
	Recovering bool
	// Absent: this node is not known to have followed the master of the epoch before until the queue went down.
	Absent bool
	// Late is this node's entry in state.Queue.Late, if it has one.
	Late state.LateCopy
	// Purge is the last purge that an absent copy may have missed, or nil.
	Purge *state.Purge
	Sync  SyncPolicy
	// Repaired are the nodes whose mirrors are synchronised without being asked, also where Sync is not Automatic. The mirrors of
	// the nodes in Temporary are not synchronised just because Sync is Automatic.
	Repaired, Temporary []string
	// TwoDisks: a persistent message is confirmed only when a mirror has it, too, unless Replica.ConfirmAlone says otherwise.
	TwoDisks bool
}

// Term is a master's time in office.
type Term struct {
	Epoch    uint64
	FirstSeq uint64 // the first position that it gives
	// HandedOver: this copy has heard the master of the epoch before end it, and so all that this one had to tell.
	HandedOver bool
	// Missed: this copy continues from its disk, and masters were named of which that knows nothing.
	Missed bool
	// Lossy: promoted without being synchronised.
	Lossy bool
	// Lost is how many messages of the old master this copy is known to lack (an estimate: what was in flight is not in it); -1: it
	// does not know.
	Lost int
	// New: there was no earlier epoch: nobody can have been given a message of this queue.
	New bool
}

// Resignation says why a term ended.
type Resignation uint8

const (
	// Suspended: a planned move is under way. Acting follows if it fails (with a new epoch), Deposed otherwise.
	Suspended Resignation = iota + 1
	// Deposed: another member is master; this one stays as a mirror.
	Deposed
	// Stopped: expelled, deleted or closed. Pending publishes are to be nacked if the queue is deleted.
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
	// Idle: not in a view yet.
	Idle Role = iota
	Slave
	// Promoting: named master, not acting yet: logs of departed senders, grants, MasterEnds or a commit are outstanding.
	Promoting
	// Master: acting.
	Master
	// Ending: has broadcast MasterEnds and takes no operation.
	Ending
	// Expelled: not in the newest view, deleted, or failed. Final.
	Expelled
)

func (r Role) String() string {
	return [...]string{"idle", "slave", "promoting", "master", "ending", "expelled"}[r]
}

// EventKind names an Event.
type EventKind uint8

const (
	// Promoted: this copy acts as master under Epoch. Messages: what it holds.
	Promoted EventKind = iota + 1
	// PromotedWithLoss: as Promoted, but it was not synchronised. Messages: how many are known to be lost; -1: nobody knows.
	PromotedWithLoss
	// MasterStopped: the term of Epoch ended in good order; Member is the successor.
	MasterStopped
	// Discarded: Messages of an earlier life of this copy were dropped because the master vouches for the queue.
	Discarded
	// SetAside: as Discarded, but a loss was counted while this copy was away: they are kept on disk.
	SetAside
	// BaselineKnown: this mirror's part of the stream begins (Messages: what the master holds below it).
	BaselineKnown
	// Defect: something that the rules exclude was seen; the copy protects itself. Detail says what.
	Defect
	// SyncStarted: this master brings Member up to date; Messages: what it holds below its baseline
	// (an estimate).
	SyncStarted
	// SyncDone: Member has all; Messages: how many were sent in all.
	SyncDone
	// SyncCancelled: somebody asked that it end.
	SyncCancelled
	// SyncInterrupted: the synchronisation of Member has ended early, and is tried again later. Detail says why.
	SyncInterrupted
	// Lost: the disk of this master has lost Messages that no other copy is known to have. Detail says where they stood.
	Lost
	// Found: another copy had Messages that counted as lost.
	Found
	// WasExpelled: the copy stopped because the view does not hold it any more.
	WasExpelled
)

// Event is told to Env.Report.
type Event struct {
	Kind     EventKind
	Epoch    uint64
	View     uint64
	Member   gm.Member
	Messages int
	AtLeast  int // PromotedWithLoss: those that are known to be lost, also where Messages is -1
	Detail   string
}

// What a caller may decide by.
var (
	// ErrNotActing: this copy is not an acting master: the operation was not taken.
	ErrNotActing = errors.New("not the acting master")
	// ErrUnknownOrigin: AttachOrigin has not been called, or CloseOrigin has.
	ErrUnknownOrigin = errors.New("origin is not attached")
	// ErrStopped: the copy was expelled, deleted, closed or has failed.
	ErrStopped = errors.New("queue copy has stopped")
	// ErrNoTarget: the member to hand over to is not a synchronised mirror of the view.
	ErrNoTarget = errors.New("not a synchronised mirror")
	// ErrDefect: a ring message that cannot be understood or that the rules exclude.
	ErrDefect = errors.New("protocol defect")
)

// Config makes a Replica.
type Config struct {
	Queue       backingqueue.ID
	VHost, Name string // for errors
	Node        string
	Incarnation uint64
	// Durable: the queue survives a restart, so persistent messages are confirmed when they are on disk.
	Durable bool
	// StoreAll: every message counts as persistent, whatever its delivery mode.
	StoreAll bool
	// Log: the queue is a stream, whose readers expect no gaps.
	Log bool
	// Store is this node's copy, open; Recovery is what Open said of it. The Replica closes it.
	Store    backingqueue.Queue
	Recovery backingqueue.Recovery
	// Outdated: the node has run on another store since this copy was written, so it may lack anything that came later.
	Outdated bool
	Env      Env
	// Gate decides when this copy, as master, may copy messages to or from a mirror. nil: at any time.
	Gate Gate
	// MayFill reports whether a synchronisation may add so many bytes to the disk of this copy, as a mirror. It is asked only with
	// warren_0_8, since a master of 0.7.0 cannot be told to wait. nil: a synchronisation may take all that the store admits.
	MayFill func(bytes int) bool
	// Release8, if not nil, reports whether warren_0_8 is enabled, which lists of held and lacking positions need (lacking.go).
	Release8 func() bool
	// Calendar may be nil: the copy then notes no ages.
	Calendar Calendar
	// Limits has every field set (Limits.WithDefaults), and may be shared between copies. nil: the defaults.
	Limits *Limits
}
