package info

import "time"

// A deleted queue or virtual host is kept for a while, so that an operator can undo the deletion. This file describes what can be
// undeleted, and the result of undeleting it.

// The kinds of a DeletedObject.
const (
	DeletedQueue = "queue"
	DeletedVHost = "vhost"
)

// CauseRequested is the cause of a deletion that a user has asked for.
const CauseRequested = "requested"

// DeletedObject is a deleted queue or virtual host that can be undeleted.
type DeletedObject struct {
	// ID tells the deletions of one name apart. The queues that were deleted with a virtual host share its ID.
	ID    uint64 `msgpack:"id" json:"id"`
	Kind  string `msgpack:"kind" json:"kind"`
	VHost string `msgpack:"vhost" json:"vhost"`
	Name  string `msgpack:"name" json:"name"`
	// OfDeletedVHost says that the virtual host was deleted, so that only administrators see the entry.
	OfDeletedVHost bool      `msgpack:"of_deleted_vhost" json:"of_deleted_vhost"`
	DeletedAt      time.Time `msgpack:"deleted_at" json:"deleted_at"`
	DeletedBy      string    `msgpack:"deleted_by" json:"deleted_by"`
	KeptUntil      time.Time `msgpack:"kept_until" json:"kept_until"`
	// Cause is CauseRequested, or says why the broker has deleted the queue by itself (state.DeletionCause).
	Cause string `msgpack:"cause" json:"cause"`
	// Messages is how many messages can return: the persistent ones, while a copy is left. It is nil if that is not known.
	Messages *uint64 `msgpack:"messages" json:"messages"`
	// Copies is how many complete copies are left, and for a virtual host the fewest of any of its queues. It is nil without a queue.
	Copies *int `msgpack:"copies" json:"copies"`
	Queues int  `msgpack:"queues" json:"queues"`
}

// Undeletion is the outcome of undeleting a queue or a virtual host.
type Undeletion struct {
	// Name is the name under which the queue or virtual host has returned.
	Name string `msgpack:"name" json:"name"`
	// Renamed says that another queue has the original name, and has got the bindings.
	Renamed bool `msgpack:"renamed" json:"renamed"`
	// Stream says that the queue is a stream, whose messages cannot be moved.
	Stream bool `msgpack:"stream" json:"stream"`
	// DelayedFor names the delayed exchange to which the queue releases its messages when they are due. It is empty for other queues.
	DelayedFor string `msgpack:"delayed_for" json:"delayed_for"`
	Queues     int    `msgpack:"queues" json:"queues"`
	Bindings   int    `msgpack:"bindings" json:"bindings"`
	// Messages is how many messages the queues hold now. It is nil if a master does not answer.
	Messages *uint64 `msgpack:"messages" json:"messages"`
	// Transient counts the deleted messages that have not returned because they were not on disk. Missing counts the persistent messages
	// that the queues had at the deletion, less those that they have now. Both are nil if they are not known.
	Transient *uint64 `msgpack:"transient" json:"transient"`
	Missing   *uint64 `msgpack:"missing" json:"missing"`
	// AbsentSeconds is the time from the deletion to the undeletion, in which no publish could reach the queues.
	AbsentSeconds float64 `msgpack:"absent_seconds" json:"absent_seconds"`
	// Down lists the queues that have no master yet.
	Down []string `msgpack:"down" json:"down"`
	// Warnings say what has not returned.
	Warnings []string `msgpack:"warnings" json:"warnings"`
}
