package backingqueue

import "errors"

// The errors that callers may test for with errors.Is. All are wrapped with the operation and the queue.
var (
	// ErrOrder is returned by Append below Stats().NextSeq, and by Insert at or above it. Nothing was changed.
	ErrOrder = errors.New("sequence number out of order")
	// ErrExists is returned by Insert at a sequence number that already has a message. Nothing was changed.
	ErrExists = errors.New("duplicate sequence number")
	// ErrOpen is returned by Open and SetAside for a queue that is open.
	ErrOpen = errors.New("queue is open already")
	// ErrClosed means that the queue or its store was closed or deleted, or has crashed.
	ErrClosed = errors.New("closed")
	// ErrNotFound is returned by SetAside for a queue that has nothing on disk.
	ErrNotFound = errors.New("no such queue on disk")
	// ErrTooLarge is returned for a message of more than MaxMessage bytes, or Meta of more than MaxMeta. Nothing was changed.
	ErrTooLarge = errors.New("too large")
	// ErrFull means that the disk has no room for a message. Nothing was changed, and the call can be retried later.
	ErrFull = errors.New("not enough disk space")
	// ErrFatal means that a write or sync of this store failed. Changes that were not durable by then may be lost. Nothing is retried, and
	// every later change fails with this error (design/storage.md, Recovery).
	ErrFatal = errors.New("storage failed")
	// ErrDamaged means that a record on disk does not match its checksum.
	ErrDamaged = errors.New("damaged record")
)

// The largest sizes of a queue's Meta and of a message body, in bytes.
const (
	MaxMeta    = 64 << 10
	MaxMessage = 512 << 20
)
