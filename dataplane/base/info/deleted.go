package info

import "time"

// A deleted queue or virtual host is kept for a while, so that an operator can undo the deletion. This file describes what can be
// undeleted, and the result of undeleting it.

// The kinds of a DeletedObject.
const (
	DeletedQueue = "queue"
	DeletedVHost = "vhost"
)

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
	// Messages is how many messages were deleted, including transient ones, which do not return. It is nil if they were not counted.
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
	Stream   bool `msgpack:"stream" json:"stream"`
	Queues   int  `msgpack:"queues" json:"queues"`
	Bindings int  `msgpack:"bindings" json:"bindings"`
	// Messages is how many messages the queues hold now. It is nil if a master does not answer.
	Messages *uint64 `msgpack:"messages" json:"messages"`
	// Down lists the queues that have no master yet.
	Down []string `msgpack:"down" json:"down"`
	// Warnings say what has not returned.
	Warnings []string `msgpack:"warnings" json:"warnings"`
}
