package queue

import (
	"iter"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// Op numbers the changes that are made through a Backing within one epoch, so that a caller can wait until a change is on disk. 0 means
// that there is nothing to wait for.
type Op uint64

// PublishResult says what the Backing did with a publish.
type PublishResult uint8

const (
	// PublishStored means that the message was stored at the returned position. The Backing reports later when it may be confirmed.
	PublishStored PublishResult = iota + 1
	// PublishDuplicate means that the queue had the message already. The returned position is the message's, if it is still stored. It is
	// confirmed once all copies have persisted the beginning of this master's term (NewMaster) and everything that was broadcast before the
	// repeat came (mirroring.md, origins).
	PublishDuplicate
	// PublishLost means that the publish repeats a message which this master lacks, because it was promoted without being synchronised. The
	// caller nacks it.
	PublishLost
	// PublishGap means that the number is not the origin's next one, which is a bug in the caller. Nothing was stored.
	PublishGap
	// PublishWindowFull means that the ring's window is full. Nothing was stored, and the caller tries again after Events.WindowOpen.
	PublishWindowFull
	// PublishRefused means that the publish repeats one that was refused. The caller nacks it again.
	PublishRefused
)

// Backing is the store of a queue process: the master of a mirrored queue, or the plain backing queue. Messages are addressed by their
// position in the queue (seq).
//
// Only the goroutine that owns the queue process calls a Backing, and the Backing calls Events on the same goroutine. It never calls
// WindowOpen from within one of these methods. Slices that are passed in belong to the Backing. The reading methods see each change at
// once.
type Backing interface {
	// Publish stores the next message of an attached origin, and returns its position.
	Publish(origin backingqueue.OriginID, e backingqueue.Entry) (PublishResult, uint64, error)
	// Refuse uses up the origin's next number without storing a message (reject-publish, too few copies in sync). The number of a dead
	// letter may stay unused.
	Refuse(origin backingqueue.OriginID, number uint64) (PublishResult, error)
	// AttachOrigin says that the origin's node still keeps the publishes from lowest on, or will send lowest next.
	AttachOrigin(origin backingqueue.OriginID, lowest uint64) error
	// CloseOrigin forgets an origin whose channel is gone and whose publishes are all stable.
	CloseOrigin(origin backingqueue.OriginID) error
	// Remove drops messages for good. Events.OpStable follows with the returned Op when the removal is stable. For ReasonAcked and
	// ReasonPurged, that includes the missing positions in the ranges, which then no longer count as lost. cause is what an operator who
	// searches the removed messages is told, and is 0 if the messages live on elsewhere.
	Remove(rs []backingqueue.Range, reason Reason, cause backingqueue.Cause) (Op, error)
	// ConfirmConsumed says that a message needs no disk any more, because a consumer has processed it. If the queue's policy allows that,
	// Events.Confirmable follows without waiting for the disks.
	ConfirmConsumed(seq uint64)
	// Delivered marks messages as delivered, lazily. If the queue counts attempts, the other copies are told at once.
	Delivered(rs []backingqueue.Range, counted bool) error
	// IsMarkedDelivered reports whether a message is marked as delivered. It reads nothing from the disk.
	IsMarkedDelivered(seq uint64) bool
	// Returns is the count of a message's delivery attempts. SetReturns changes the count lazily, that is, without waiting for disks or
	// mirrors. A count above DeathMark, which marks a message that waits to be dead-lettered, is stable with the next Remove. The count at
	// DoubtMarkerPosition, which no message has, holds the doubt line: the position below which a delivery mark counts as no attempt. The
	// line reaches every copy before the marks that follow it. Remove forgets the counts of its messages.
	Returns(seq uint64) int
	SetReturns(seq uint64, count int)
	// RetryTime is when a message that was given back may be delivered again, or 0. SetRetryTime changes it, lazily, and SetReturns clears
	// it. RetryTimes yields all such times by position, in any order.
	RetryTime(seq uint64) clock.Even
	SetRetryTime(seq uint64, due clock.Even)
	RetryTimes() iter.Seq2[uint64, clock.Even]
	// DeathMarks yields the positions whose count is above DeathMark, in any order.
	DeathMarks() iter.Seq[uint64]
	// Find looks a message up by origin and number. It is for acknowledgements whose position a new master does not know.
	Find(origin backingqueue.OriginID, number uint64) (seq uint64, ok bool)
	Get(seq uint64) (e backingqueue.Entry, ok bool, err error)
	// BodySize returns the size of a message's body, or 0 if the message is not there. It reads nothing from the disk.
	BodySize(seq uint64) int64
	// Priority returns a message's priority without reading from the disk. If known is false, the caller has to use Get.
	Priority(seq uint64) (priority uint8, known bool)
	// Next returns the lowest position, not below from, that holds a message.
	Next(from uint64) (seq uint64, ok bool)
	// NextMissing returns the lowest missing position that is not below from. A missing position is that of a lost message, which another
	// copy may still give back. MissingCount is the number of such messages.
	NextMissing(from uint64) (seq uint64, ok bool)
	MissingCount() int
	// EpochOf returns the epoch of the master that assigned the position seq.
	EpochOf(seq uint64) uint64
	Stats() backingqueue.Stats
}

// Reason says why messages are removed, or why they have become dead letters.
type Reason uint8

const (
	ReasonAcked Reason = iota + 1
	ReasonExpired
	ReasonDropped
	ReasonPurged
	ReasonRejected
	// ReasonDeliveryLimit occurs only in a Letter. The message itself is removed with ReasonDropped.
	ReasonDeliveryLimit
	// ReasonTaken is like ReasonAcked for messages that an operator removes. The operator waits for the removal.
	ReasonTaken
)

// cause returns the cause of a removal that destroys its messages.
func (r Reason) cause() backingqueue.Cause {
	return [...]backingqueue.Cause{
		ReasonAcked: backingqueue.Acknowledged, ReasonExpired: backingqueue.Expired, ReasonDropped: backingqueue.OverLength,
		ReasonPurged: backingqueue.Purged, ReasonRejected: backingqueue.Rejected, ReasonDeliveryLimit: backingqueue.OverDeliveryLimit,
		ReasonTaken: backingqueue.Deleted,
	}[min(r, ReasonTaken)]
}

// Events are the callbacks by which a Backing notifies its queue process.
type Events interface {
	// Confirmable says that every publish of the origin up to number may be confirmed. Lost and refused publishes are excepted, since they
	// were answered on arrival.
	Confirmable(origin backingqueue.OriginID, number uint64)
	// OpStable says that every Remove up to op is on the disks of all present copies.
	OpStable(op Op)
	// WindowOpen says that the ring has room again after a publish was answered with PublishWindowFull.
	WindowOpen()
	// Restored says that lost messages are back in their old positions. They may have been delivered before.
	Restored(rs []backingqueue.Range)
	// MissingChanged says that the missing positions have changed in another way than by Restored or Remove, as when a disk loses messages.
	MissingChanged()
}

// OriginTable is an optional interface of a Backing that gives access to the table of origins. Without it,
// acknowledgements of deliveries from before a failover are matched by position alone, and origins whose node died
// together with the old master stay in the table.
type OriginTable interface {
	// OriginOf returns the origin that stored entries refer to as ref. ok is false if the origin is closed.
	OriginOf(ref uint64) (id backingqueue.OriginID, ok bool)
	// Origins returns the table. Entries with an empty ID.Node belong to no channel; the sources of dead letters are such entries.
	Origins() []backingqueue.Origin
}
