package queue

import (
	"cmp"

	"warren/dataplane/queue/protocol"
)

// Limits holds every window, cap and batch size of a queue process. Users cannot set them: the length limits of a queue
// are in Settings. Tests make them small, so that short histories reach them. A field that is zero has its default, and
// the smallest legal value is 1.
type Limits struct {
	// PublishCount and PublishBytes are the flow-control window of one node's publishes. Publishes that cannot be replicated at once wait
	// at the master.
	PublishCount, PublishBytes int
	// ConsumerCount and ConsumerBytes are the window of one consumer: the deliveries that its client has not read yet.
	// All nodes of a cluster must have the same ConsumerCount.
	ConsumerCount, ConsumerBytes int
	// UnstableAcks is how many acknowledgements of one node may wait for the copies' disks. Beyond that number the node's
	// consumers get no deliveries.
	UnstableAcks int
	// Letters and LetterBytes limit the dead letters that are in flight to their target queues.
	Letters, LetterBytes int
	// PendingLetters is how many messages that wait to be dead-lettered may have a record of some 200 bytes in memory. Beyond that number,
	// a publish that would push another message out has to wait, and delayed messages that are due stay where they are.
	PendingLetters int

	// BatchItems and BatchBytes limit the size of one protocol message to a node. BatchItems is at most protocol.MaxItems.
	BatchItems, BatchBytes int
	// TurnBytes is how much of one sender's waiting work is taken before that of the next sender.
	TurnBytes int
	// PacedPublishes is how many publishes are admitted at a time while publishers are slowed down in favour of consumers, so that the
	// publishes still share frames and commits.
	PacedPublishes int

	// Flush is the call by which the owner has the process do its pending work. The work of one Flush is limited, so that the owner can see
	// to other events. FlushDeliveries counts deliveries, FlushDiscards the messages that become dead letters, FlushRetries the retries
	// that become ready, FlushReads the messages that a new master reads to sort them, and FlushRetention the messages that a stream
	// removes.
	FlushDeliveries, FlushDiscards, FlushRetries, FlushReads, FlushRetention int
	// CallDelay is for how many Flushes the calls, which are requests that await the master's answer, wait while consumers take a long
	// backlog.
	CallDelay int

	// DoubtMarks is how many "delivered" marks are turned into delivery counts when the doubt line moves. That line is the position below
	// which a mark stands for no delivery attempt (attempts.go). Further messages lose the count of one attempt.
	DoubtMarks int
	// NoteBytes bounds the headers that consumers have added to messages. Beyond it, messages keep the headers that they
	// have.
	NoteBytes int
	// DatedReads and DatedBytes bound how many of the messages that consumers hold one call of Process.ReturnLoss reads, to learn when the
	// messages expire. ReturnLoss forecasts which messages a requeue would destroy.
	DatedReads, DatedBytes int
	// Tombstones is how many deletions a key-value table keeps, in case rows that a damaged disk has lost come back.
	Tombstones int
	// LookupKeys, LookupRows and LookupBytes limit one page of a Lookup, because a Lookup blocks its table while it runs.
	LookupKeys, LookupRows, LookupBytes int

	// Reached, if not nil, is called with the name of a field whenever that limit takes effect.
	Reached func(name string)
}

// WithDefaults returns l with the default value in each field that is zero.
func (l Limits) WithDefaults() Limits {
	return Limits{
		PublishCount:    cmp.Or(l.PublishCount, 4096),
		PublishBytes:    cmp.Or(l.PublishBytes, 8<<20),
		ConsumerCount:   cmp.Or(l.ConsumerCount, 1024),
		ConsumerBytes:   cmp.Or(l.ConsumerBytes, 4<<20),
		UnstableAcks:    cmp.Or(l.UnstableAcks, 1<<17),
		Letters:         cmp.Or(l.Letters, 512),
		LetterBytes:     cmp.Or(l.LetterBytes, 4<<20),
		PendingLetters:  cmp.Or(l.PendingLetters, 1<<20),
		BatchItems:      cmp.Or(l.BatchItems, protocol.MaxItems),
		BatchBytes:      cmp.Or(l.BatchBytes, protocol.BatchBytes),
		TurnBytes:       cmp.Or(l.TurnBytes, 32<<10),
		PacedPublishes:  cmp.Or(l.PacedPublishes, 128),
		FlushDeliveries: cmp.Or(l.FlushDeliveries, 2048),
		FlushDiscards:   cmp.Or(l.FlushDiscards, 4096),
		FlushRetries:    cmp.Or(l.FlushRetries, 4096),
		FlushReads:      cmp.Or(l.FlushReads, 2048),
		FlushRetention:  cmp.Or(l.FlushRetention, 1<<16),
		CallDelay:       cmp.Or(l.CallDelay, 4),
		DoubtMarks:      cmp.Or(l.DoubtMarks, 100_000),
		NoteBytes:       cmp.Or(l.NoteBytes, 4<<20),
		DatedReads:      cmp.Or(l.DatedReads, 1024),
		DatedBytes:      cmp.Or(l.DatedBytes, 8<<20),
		Tombstones:      cmp.Or(l.Tombstones, 100_000),
		LookupKeys:      cmp.Or(l.LookupKeys, 10_000),
		LookupRows:      cmp.Or(l.LookupRows, 256),
		LookupBytes:     cmp.Or(l.LookupBytes, 1<<20),
		Reached:         l.Reached,
	}
}

// ConsumerWindow is the credit with which a consumer begins.
func (l *Limits) ConsumerWindow() protocol.Credit {
	return protocol.Credit{Count: int64(l.ConsumerCount), Bytes: int64(l.ConsumerBytes)}
}

// publishWindow is the credit with which a node begins a session.
func (l *Limits) publishWindow() protocol.Credit {
	return protocol.Credit{Count: int64(l.PublishCount), Bytes: int64(l.PublishBytes)}
}

// checkReached returns reached. If reached is true, it also calls Reached with the name of the limit.
func (l *Limits) checkReached(name string, reached bool) bool {
	if reached && l.Reached != nil {
		l.Reached(name)
	}
	return reached
}
