package backingqueue

import "warren/dataplane/message"

// ID identifies a queue: the Raft index of the entry that created it. It is never used twice.
type ID uint64

// LSN is a log sequence number, which orders the changes of one Queue. A change is on disk once the queue's durable watermark has reached
// its LSN.
type LSN uint64

// Range is a run of sequence numbers, both ends included.
type Range struct{ First, Last uint64 }

// OriginID identifies an origin, a source of numbered publishes: one channel (as seen by one queue), or the source of a dead letter.
type OriginID struct {
	Node        string
	Incarnation uint64
	Connection  uint64
	Channel     uint64
}

// Origin is one row of a queue's table of origins, by which it recognises duplicates. Number is the highest publish number accepted from
// ID. Ref is the short ID by which entries refer to the origin. A Ref is never used twice in one queue.
type Origin struct {
	Ref    uint64
	ID     OriginID
	Number uint64
}

// Entry is one message at its position. Positions are sequence numbers that grow by one for ever. The queue's owner keeps a table in Meta
// that says which epoch (term of a master) each sequence number belongs to.
type Entry struct {
	Seq       uint64
	Ref       uint64 // the origin's Ref; 0 if there is none
	Number    uint64 // the publish's number at that origin
	Delivered bool   // The message may have been delivered before, so it gets the redelivered flag after a promotion or recovery.
	Message   message.Message
}

// Size returns the size of the entry's message in bytes: body, properties, exchange and routing key.
func (e *Entry) Size() int64 {
	m := &e.Message
	return int64(len(m.Body) + len(m.Properties) + len(m.Exchange) + len(m.RoutingKey))
}

// Stats describes the content of a queue.
type Stats struct {
	Messages     int
	Bytes        int64 // total size of the bodies
	Persistent   int
	MessagesRAM  int    // messages whose body is in memory
	BytesRAM     int64  // total size of the bodies in memory
	IndexBytes   int64  // memory of the index
	FirstSeq     uint64 // lowest position with a message; 0 if empty
	LastSeq      uint64 // highest position with a message; 0 if empty
	NextSeq      uint64 // The lowest position that Append accepts: one above the highest ever appended, even if that was removed.
	PersistBytes int64
	Stored       int64 // bytes of the bodies with their properties, routes and the store's overhead on disk
}

// Queue is this node's copy of one queue. The queue holds a position if it has a message there.
//
// The queue's owner must serialise its calls. Every method returns without waiting for the disk, except Get, which may read. A change is
// made at once in memory, and is durable once Durable has reached the LSN that the method returns. Changes become durable in the order in
// which they were made. An error from a change is fatal for the copy.
type Queue interface {
	// Admit reserves disk space for an entry that will be appended, perhaps after other entries. It returns ErrFull if there is no room
	// now, and ErrTooLarge if there never will be. Insert and Append reserve the space themselves if Admit was not called. Without Admit,
	// Append may also use the free space that the store keeps back from publishers. A mirror cannot refuse a message that its master has
	// accepted, and the removals that would free space arrive behind that message.
	Admit(e Entry) error
	// Append adds an entry at e.Seq ≥ Stats().NextSeq, and returns ErrOrder if e.Seq is lower. Skipped positions form a gap that Insert
	// may fill later. Append also raises the number of the origin e.Ref to e.Number if that is higher.
	Append(e Entry) (LSN, error)
	// Insert adds an entry at a free position below NextSeq, in any order. It returns ErrExists if the position is held. It does not change
	// the origins.
	Insert(e Entry) (LSN, error)
	// Remove drops the messages in the ranges, and ignores positions that are not held.
	Remove(rs []Range) (LSN, error)
	// RemoveAndKeep is Remove, but lets the store keep the persistent messages for a replay. They no longer belong to the queue.
	RemoveAndKeep(rs []Range, r Removal) (LSN, error)
	// NoteKeeping says for which removals the owner calls RemoveAndKeep from now on, until it closes the queue.
	NoteKeeping(k Keeping)
	// Truncate drops everything at or above seq and makes NextSeq = seq.
	Truncate(seq uint64) (LSN, error)
	// SkipTo raises NextSeq to seq. A lower value is ignored.
	SkipTo(seq uint64) (LSN, error)
	// SetDelivered marks the messages in the ranges as delivered. The caller need not call Sync for this change.
	SetDelivered(rs []Range) (LSN, error)
	// SetOrigin adds or replaces the origin with o.Ref, and CloseOrigin removes one.
	SetOrigin(o Origin) (LSN, error)
	CloseOrigin(ref uint64) (LSN, error)
	// SetMeta replaces the state that the owner keeps with the copy, such as its table of epochs. The store does not interpret those bytes,
	// which may be at most MaxMeta.
	SetMeta(meta []byte) (LSN, error)
	// MakeDurable turns a transient queue into a durable one, as if it had been opened with Options.Durable. The messages that it holds are
	// not written, and count as transient until Persist. It must not be called for a durable queue.
	MakeDurable() (LSN, error)
	// Persist writes a message that a durable queue holds as a transient one, and makes it persistent. e is the entry as Get has returned it.
	// Any other position is ignored. After ErrFull or ErrTooLarge, the message stays as it is, and the copy can go on.
	Persist(e Entry) (LSN, error)

	// Get reads the entry at seq; ok is false if it is not held. Get returns ErrDamaged if the disk has lost the message. The position is
	// then no longer held but listed in Lost, and Options.OnDamage has been called. The Get of a Cursor behaves in the same way.
	Get(seq uint64) (e Entry, ok bool, err error)
	Has(seq uint64) bool
	// Delivered says whether seq is held and marked (SetDelivered). It reads nothing from the disk.
	Delivered(seq uint64) bool
	// Next returns the lowest held position at or above from.
	Next(from uint64) (seq uint64, ok bool)
	// NextTransient is Next for the messages that count as transient. It does not read the disk.
	NextTransient(from uint64) (seq uint64, ok bool)
	// Find returns the lowest position at or above from that holds the publish with the given number from the origin ref. It does not read
	// the disk.
	Find(from, ref, number uint64) (seq uint64, ok bool)
	// Lost returns the positions whose messages this copy held and the disk has lost, ascending. A position leaves the list when it is
	// filled again, removed or truncated.
	Lost() []Range
	Origins() []Origin // sorted by Ref
	Meta() []byte
	Stats() Stats
	// BodySize is the length of a message's body, 0 if it is not held. It never reads the disk.
	BodySize(seq uint64) int64
	// Priority is a message's priority. It never reads the disk. known is false if the message is not held, or if it was stored by an
	// earlier release and has not been read since the store was opened.
	Priority(seq uint64) (priority uint8, known bool)
	// Files is how many files besides the journal hold messages of this queue.
	Files() int
	// Cursor returns a reader that can be used by a goroutine other than the owner's.
	Cursor() Cursor
	// ReusingCursor is like Cursor, but the body and the properties of an entry are valid only until the cursor's next read. It saves a
	// caller that copies each entry from allocating as many bytes as it reads.
	ReusingCursor() Cursor

	// Sync requests that all changes so far become durable soon (group commit). It does not wait.
	Sync()
	// SyncSoon is like Sync, for changes whose latency does not matter. It may let a few milliseconds pass, so that it can share the sync
	// of later changes.
	SyncSoon()
	// Durable returns the watermark: every change with an LSN up to it is on disk. Options.OnDurable is called when it moves.
	Durable() LSN
	// Last is the LSN of the newest change.
	Last() LSN

	// Close ends the use of the queue, and keeps what is durable after a final sync. Delete discards the queue, and its space is freed in
	// the background.
	Close() error
	Delete() error
}

// Cursor reads a Queue concurrently with its owner, and has a read-ahead buffer of its own. It is for one caller at a time. Get fails once
// the queue is closed.
type Cursor interface {
	Get(seq uint64) (e Entry, ok bool, err error)
	// GetWithin is like Get, but does not read a body of more than most bytes. It returns the length of such a body as beyond instead.
	GetWithin(seq uint64, most int64) (e Entry, beyond int64, ok bool, err error)
	Next(from uint64) (seq uint64, ok bool)
	// Release drops the cursor's read-ahead buffer. The cursor may be used again.
	Release()
}

// Options configures Store.Open.
type Options struct {
	// Durable is false for a transient queue, whose entries do not survive a restart.
	Durable bool
	// OnDurable is called from the store's goroutine after the watermark rose, perhaps for several changes at once; it
	// must not block and must not call the Queue.
	OnDurable func(LSN)
	// OnDamage, if set, is called from any goroutine after Lost has grown while the queue was open. It must not block and must not call the
	// Queue.
	OnDamage func()
}

// Recovery tells what Open found on disk.
type Recovery struct {
	Found   bool   // the queue existed on disk
	Damaged bool   // More than a torn last write was lost, so the copy must count as unsynchronised.
	Detail  string // describes the damage, for the log
	// Lost is how many messages are lost (Queue.Lost). MayHaveLostMore says that others may be lost too, and that some removed messages may be back.
	Lost            uint64
	MayHaveLostMore bool
}

// Store is the store of one node. Its methods may be called from any goroutine.
type Store interface {
	// Open creates or recovers the queue. Transient messages of an earlier run are gone. It returns ErrOpen if the queue is open already.
	Open(id ID, o Options) (Queue, Recovery, error)
	// IDs returns the queues that have something on disk, ascending.
	IDs() []ID
	// SetAside quarantines the data of a queue that the node does not know, and returns the path at which it is kept for seven days.
	SetAside(id ID) (path string, err error)
	// Close closes every queue after a final sync.
	Close() error
}
