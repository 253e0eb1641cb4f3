package mirror

import (
	"cmp"

	"warren/dataplane/storage/backingqueue"
)

// Limits holds every window, cap and batch size of a copy. Users cannot set them. Tests make them small, so that short
// histories reach them. The smallest legal value of each field is 1, unless its comment names another. All copies of a
// queue must have the same limits, also after a restart.
type Limits struct {
	// OfferMessages is how many messages one part of a mirror's offer names. The offer lists the messages that the mirror already holds
	// when its synchronisation begins.
	OfferMessages int
	// WalkMessages is how many of its messages a master compares with the offers in one step.
	WalkMessages int
	// BatchBytes ends a batch of a synchronisation, or of a retrieval of lost messages, with the message that reaches this size.
	BatchBytes int
	// BatchMessages is the number of messages in a batch where SyncPolicy.Batch does not give one.
	BatchMessages int
	// FrameBytes is the largest part of a batch in one frame of a link, so that other queues' frames do not wait. By
	// default a frame has room for a batch with all but the largest messages, and such a batch is not copied.
	FrameBytes int

	// AheadBytes and AheadBatches limit the batches in flight to one mirror, because other queues' frames wait behind them on the link.
	AheadBytes, AheadBatches int
	// UnstoredBytes limits the bytes that one transfer has brought a copy and that are not on disk, because other queues' syncs wait behind
	// them.
	UnstoredBytes int
	// StoreBytes and StoreBatches say after how much received data a copy syncs its disk at once. For less, it lets the sync wait a
	// little.
	StoreBytes, StoreBatches int
	// SmallTransferBytes is the size up to which a transfer may use the slot that the node's scheduler reserves for small ones.
	// LargeTransfers is how many other transfers run at a time with one other node.
	SmallTransferBytes, LargeTransfers int

	// RangesPerMessage is how many runs of positions one message names. Further runs go in further messages.
	RangesPerMessage int
	// HeldRanges is how many runs of positions a master may use to tell a joining mirror which messages it holds. Further runs are merged,
	// with the same consequence as beyond LackingRanges.
	HeldRanges int
	// OriginsPerMessage is how many entries of the table of origins one ring message carries.
	OriginsPerMessage int
	// CountsPerMessage is how many delivery counts one ring message carries. Counts that are not urgent go in whole
	// pages, so a message may carry one page of 64 whatever the limit.
	CountsPerMessage int
	// GatherBytes is the size at which collected small operations are sent without waiting for the next Flush.
	GatherBytes int
	// OutboxOperations is how many operations may wait while the ring is too full even for control messages. With one more, the copy fails
	// and is repaired.
	OutboxOperations int
	// EarlyConfirms and EarlyConfirmBytes limit how many consumed messages, and how many bytes of their bodies, are confirmed ahead of the
	// disks. Further confirms wait for the disks.
	EarlyConfirms, EarlyConfirmBytes int

	// The next five limits keep a copy's stored metadata (its meta) below backingqueue.MaxMeta, so none may be larger than its default.

	// Epochs is how many entries the epoch table keeps. It must be more than the number of masters' terms for which a consumer may hold a
	// delivery, or the acknowledgement may not find its message. A copy that returns from an epoch older than all entries is quarantined.
	Epochs int
	// LossOrigins is for how many origins the meta stores up to which number their publishes may have been lost (meta.losses). If the list
	// is full after a restart, all older origins are assumed to have lost publishes too.
	LossOrigins int
	// RefusedRanges is how many runs of refused publishes are remembered, for all origins together. Beyond them, a repeat
	// is nacked unless its message is held.
	RefusedRanges int
	// WantedRanges is how many runs of lost positions the meta names. Further runs go into records of their own.
	WantedRanges int
	// LackingRanges is how many runs of lacking positions the meta of an unsynchronised mirror names. Further runs are joined. If
	// such a copy continues the queue after a restart, consumed messages between them may come back.
	LackingRanges int

	// CountRecords and CountBytes limit the delivery counts on disk, because the store rewrites all of them now and then.
	// Further counts are in memory alone, and begin anew after a restart of all copies.
	CountRecords, CountBytes int

	// Reached, if not nil, is called with the name of a field whenever that limit takes effect. It is called from the goroutines of all
	// copies.
	Reached func(name string)
}

// DefaultLimits returns the limits of a real node.
func DefaultLimits() Limits { return Limits{}.WithDefaults() }

// WithDefaults returns l with the default value in each field that is zero.
func (l Limits) WithDefaults() Limits {
	return Limits{
		OfferMessages:      cmp.Or(l.OfferMessages, 1<<14),
		WalkMessages:       cmp.Or(l.WalkMessages, 1<<13),
		BatchBytes:         cmp.Or(l.BatchBytes, 128<<10),
		BatchMessages:      cmp.Or(l.BatchMessages, 4096),
		FrameBytes:         cmp.Or(l.FrameBytes, 256<<10),
		AheadBytes:         cmp.Or(l.AheadBytes, 512<<10),
		AheadBatches:       cmp.Or(l.AheadBatches, 64),
		UnstoredBytes:      cmp.Or(l.UnstoredBytes, 2<<20),
		StoreBytes:         cmp.Or(l.StoreBytes, 512<<10),
		StoreBatches:       cmp.Or(l.StoreBatches, 32),
		SmallTransferBytes: cmp.Or(l.SmallTransferBytes, 16<<20),
		LargeTransfers:     cmp.Or(l.LargeTransfers, 2),
		RangesPerMessage:   cmp.Or(l.RangesPerMessage, 1024),
		HeldRanges:         cmp.Or(l.HeldRanges, 1<<16),
		OriginsPerMessage:  cmp.Or(l.OriginsPerMessage, 256),
		CountsPerMessage:   cmp.Or(l.CountsPerMessage, 1024),
		GatherBytes:        cmp.Or(l.GatherBytes, 16<<10),
		OutboxOperations:   cmp.Or(l.OutboxOperations, 1<<16),
		EarlyConfirms:      cmp.Or(l.EarlyConfirms, 4096),
		EarlyConfirmBytes:  cmp.Or(l.EarlyConfirmBytes, 4<<20),
		Epochs:             cmp.Or(l.Epochs, 256),
		LossOrigins:        cmp.Or(l.LossOrigins, 2500),
		RefusedRanges:      cmp.Or(l.RefusedRanges, 1000),
		WantedRanges:       cmp.Or(l.WantedRanges, 500),
		LackingRanges:      cmp.Or(l.LackingRanges, 100),
		CountRecords:       cmp.Or(l.CountRecords, 100_000),
		CountBytes:         cmp.Or(l.CountBytes, 16<<20),
		Reached:            l.Reached,
	}
}

// defaultLimits is shared by all copies whose Config has no limits.
var defaultLimits = DefaultLimits()

// NoteReached returns reached. If reached is true, it also calls Reached with the name of the limit.
func (l *Limits) NoteReached(name string, reached bool) bool {
	if reached && l.Reached != nil {
		l.Reached(name)
	}
	return reached
}

// rangesInMessage returns as many of the first runs as fit into one message.
func (l *Limits) rangesInMessage(rs []backingqueue.Range) []backingqueue.Range {
	if l.NoteReached("RangesPerMessage", len(rs) > l.RangesPerMessage) {
		return rs[:l.RangesPerMessage]
	}
	return rs
}
