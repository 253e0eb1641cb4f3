package bridge

import (
	"context"
	"errors"
	"maps"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/stream"
)

// This file keeps a run, one call of Flow.Run, within its memory. Two limits apply: r.Window is the highest prefetch in messages, and
// r.held is the memory window, which bounds the bytes of the deliveries in flight.

var errOverflow = errors.New("the source has sent more large messages than may be held; it gets the rest back")

// SizeEstimator keeps the average size of a job's messages from one run to the next, so that a run can choose a prefetch that fits its memory
// window.
//
// RabbitMQ sends as many messages as the prefetch allows, and closes a connection that has not been read for 30 seconds. It then counts a
// delivery attempt for each of those messages, as does any broker for messages that overflow a window. After the first run, a job therefore
// asks for no more than its window holds.
type SizeEstimator struct{ mean int64 }

// note adds the size of a message to the moving average. A nil SizeEstimator ignores it.
func (s *SizeEstimator) note(size int64) {
	if s == nil {
		return
	}
	if s.mean == 0 {
		s.mean = size
	}
	s.mean += (size - s.mean) / 16
}

// fromStream reports whether the run reads a stream, which it knows by the consumer's offset argument.
func (r *run) fromStream() bool {
	_, named := r.Arguments[stream.OffsetHeader]
	return named
}

// fittingPrefetch is the prefetch to ask for: as many messages of the average size as the window holds, between 1 and Flow.Window.
func (r *run) fittingPrefetch() int {
	if r.Sizes == nil || r.Sizes.mean == 0 || r.fromStream() {
		return r.Window
	}
	return int(max(1, min(int64(r.Window), r.held.Size()/r.Sizes.mean)))
}

// raisePrefetch replaces the consumer with one of a higher prefetch when the messages have become much smaller, so that four times as many
// fit, or r.Window. A run that moves a fixed number of messages (Count) keeps its consumer.
func (r *run) raisePrefetch() error {
	if r.consumer == "" || r.Count >= 0 || r.prefetch == r.Window || r.fittingPrefetch() < min(4*r.prefetch, r.Window) {
		return nil
	}
	return r.subscribe()
}

// memoryStallLimit is how long an outgoing message may wait for memory before the run counts as blocked.
const memoryStallLimit = 10 * time.Second

var errAwaitsMemory = errors.New("a large message waits for memory, which other shovels and links of this node hold")

// prepareSource lets the window spool large bodies, before the first consumer starts. A source on this node reads its first
// message into memory before the window can count it, so the run first waits for its turn among the runs that are starting.
// Calling answered, when a message has come, ends the turn.
func (r *run) prepareSource(ctx context.Context) (answered func()) {
	source := r.Source.Connection()
	if r.Sizes == nil {
		return func() {}
	}
	r.held.UseSpool()
	if !source.IsLocal() || source.Budget() == nil || r.CaughtUp { // CaughtUp: the source is a stream without new messages
		return func() {}
	}
	q, err := r.inspectSource()
	if err != nil || q.Messages == 0 { // the consumer will report the error
		return func() {}
	}
	return source.Budget().AwaitFetchTurn(ctx)
}

// consumerArguments returns the arguments of the run's consumer. For a Warren it adds a prefetch in bytes, so that the
// source does not read messages for which the window has no room.
func (r *run) consumerArguments() door.Table {
	if !r.limitsBytes() {
		return r.Arguments
	}
	// Unroutable messages that stay unacknowledged get an extra allowance.
	args := door.Table{door.PrefetchBytes: r.held.Size()/2 + r.kept.allowedBytes}
	maps.Copy(args, r.Arguments)
	return args
}

// limitsBytes reports whether the run's consumers have a prefetch in bytes.
func (r *run) limitsBytes() bool {
	source := r.Source.Connection()
	// A run that moves a fixed number of messages and ends when it is idle, without a Drained function, withholds acknowledgements until
	// the source has delivered everything.
	holdsAcksBack := r.Count >= 0 && r.Idle > 0 && r.Drained == nil
	return r.Sizes != nil && source.Budget() != nil && amqpclient.SupportsResends(source.ServerProperties) && !holdsAcksBack // only a Warren takes resends
}

// hasMemory reports whether a letter may be published now. A spooled body must be read into memory if it goes to this node
// or to a Sender, and borrows that memory from the budget. After memoryStallLimit the wait shows in the job's status.
func (r *run) hasMemory(l OutgoingMessage) bool {
	waited := !r.awaitingMemorySince.IsZero() && time.Since(r.awaitingMemorySince) > memoryStallLimit && r.failures == 0
	needsMemory := l.Spooled != nil && (r.to.Connection().IsLocal() || r.Attach != nil)
	if !needsMemory || r.held.Lend(l.Spooled) {
		if waited {
			r.OnRefused(nil) // clears the wait from the job's status
		}
		r.awaitingMemorySince = time.Time{}
		return true
	}
	if waited {
		r.OnRefused(errAwaitsMemory)
	}
	if r.awaitingMemorySince.IsZero() {
		r.awaitingMemorySince = time.Now()
	}
	return false
}

// release gives a letter's room in the window back.
func (r *run) release(l OutgoingMessage) {
	r.held.Unspool(l.Spooled)
	r.held.Release(l.size)
}
