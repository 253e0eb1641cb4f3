package copyaccess

import (
	"context"
	"errors"

	"warren/dataplane/base/memory"
	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/link"
	"warren/dataplane/mirror"
	"warren/dataplane/mirror/snapshot"
	"warren/dataplane/queue"
	"warren/metadata/base/clock"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// The reasons for which a node's copy of a queue cannot serve a request.
var (
	ErrNoCopy     = errors.New("this node has no copy of the queue")
	ErrNotMaster  = errors.New("not the queue's acting master")
	ErrIncomplete = errors.New("this node's copy of the queue is not synchronised")
)

// Copy is this node's copy of a queue, as a visitor sees it. It may be used only during the visit.
type Copy interface {
	Record() *state.Queue
	// Replica returns nil while the copy is closed.
	Replica() *mirror.Replica
	// Tap is the store of the open replica, through which backups watch it.
	Tap() *snapshot.Tap
	Process() *queue.Process
	IsActingMaster() bool
	// HoldsLeases reports whether the acting master holds its leases, so that no other master can have changed the queue.
	HoldsLeases() bool
	// ReaderMaySkip reports whether a reader of a stream may skip the positions [from, to), which the copy does not hold.
	ReaderMaySkip(from, to uint64, awaitCopies bool) bool
	Notes() *Notes
}

// Notes is what the visitors of a copy keep from one visit to the next. The zero value is ready for use.
type Notes struct {
	scan            *scan           // of a table of MQTT sessions
	restoreBarriers []queue.Barrier // the barriers that follow the steps of a restore that are in flight
	restoreTurn     uint64          // see snapshot.Progress.Turn
}

// Copies gives access to a node's copies of queues during one incarnation.
type Copies struct {
	Self string
	// Visit runs f in the actor of the node's copy of a queue, and waits for it. It fails if the copy does not exist (ErrNoCopy) or has
	// ended. If ctx ends first, f may still run later.
	Visit func(ctx context.Context, queue uint64, f func(Copy)) error
	// Record returns the newest record of a queue.
	Record func(queue uint64) (*state.Queue, bool)

	Peers    link.Caller
	Clock    clock.Source
	Pools    *memory.Pools
	Stalls   *retry.StallTimer  // may be nil
	Removals *removals.Recorder // may be nil
}

// visit is Copies.Visit for a function with a result.
func visit[T any](ctx context.Context, cs *Copies, queue uint64, f func(Copy) (T, error)) (none T, _ error) {
	var result T
	var failure error
	if err := cs.Visit(ctx, queue, func(c Copy) { result, failure = f(c) }); err != nil {
		return none, err
	}
	return result, failure
}

// Register installs the handlers with which this node answers visitors on other nodes. current returns the Copies of the node's
// incarnation, or nil while there is none.
func Register(handleCall func(method string, h link.CallHandler), current func() *Copies) {
	handleCall(callLookup, link.TypedHandler(withCopies(current, (*Copies).lookup)))
	handleCall(callMentions, link.TypedHandler(withCopies(current, (*Copies).mentions)))
	handleCall(callStreamStart, link.TypedHandler(withCopies(current, (*Copies).streamStart)))
	handleCall(callStreamRead, link.TypedHandler(withCopies(current, (*Copies).streamRead)))
}

// withCopies binds a method to the Copies that are current at each call.
func withCopies[Q, A any](current func() *Copies, method func(*Copies, context.Context, Q) (A, error)) func(context.Context, Q) (A, error) {
	return func(ctx context.Context, question Q) (none A, _ error) {
		cs := current()
		if cs == nil {
			return none, ErrNoCopy
		}
		return method(cs, ctx, question)
	}
}
