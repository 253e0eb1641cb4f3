package queueadmin

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/queue/selection"
	"warren/dataplane/stream"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file reads a queue's messages without consuming them, for an operator's peek and for the history of an x-recent-history exchange.
// Such an exchange keeps its recent messages in an internal queue, and replays them to newly bound queues. A master that finds a message
// damaged on its disk gives way to an intact copy, its successor.

// mostPeekedBytes limits the total size of the bodies and properties in one answer.
const mostPeekedBytes = 32 << 20

// mostHistoryBytes limits the size of an exchange's history when it is read. It leaves as much room for the properties of a full history as
// for its bodies.
const mostHistoryBytes = 256 << 20

// historyLeaseTime is how long the reading of one history may keep other readers waiting for memory. It is limited because the history's master
// may not answer.
const historyLeaseTime = 10 * time.Second

// successorTimeout is how long a peek waits for the successor of a master that has met damage.
const successorTimeout = 20 * time.Second

// ErrPeekTooLarge means that the messages asked for are too large for one answer.
var ErrPeekTooLarge = errors.New("the messages have more than 32 MiB, which is the limit; lower count or truncate")

// Peek returns messages of a queue, oldest first, without changing the queue. It skips the first skip messages and returns the next count,
// with at most truncate bytes of each body. It returns ErrQueueDown, or an error if the master's node did not answer.
func (m *Masters) Peek(ctx context.Context, q *state.Queue, skip, count, truncate int) ([]queuehost.PeekedMessage, error) {
	return m.peekWithin(ctx, q, skip, count, truncate, mostPeekedBytes)
}

// ReadHistory returns the first count messages of the queue that holds an exchange's history, with their whole bodies. The caller may keep
// them until ctx ends. ReadHistory waits for memory: first for as much as Peek may return, and for more only if the history turns out to be
// larger.
func (m *Masters) ReadHistory(ctx context.Context, q *state.Queue, count int) ([]queuehost.PeekedMessage, error) {
	all, err := m.readHistory(ctx, q, count, mostPeekedBytes)
	if errors.Is(err, ErrPeekTooLarge) {
		all, err = m.readHistory(ctx, q, count, mostHistoryBytes)
	}
	if errors.Is(err, ErrPeekTooLarge) {
		err = fmt.Errorf("its messages have more than %d MiB with their properties; purge %s first", mostHistoryBytes>>20, nameOf(q))
	}
	return all, err
}

// readHistory reads up to mostBytes of an exchange's history, under a lease of that much memory. The bytes that it returns stay
// counted in the pool until ctx ends.
func (m *Masters) readHistory(ctx context.Context, q *state.Queue, count, mostBytes int) ([]queuehost.PeekedMessage, error) {
	// Reserve one more step, because a reader notices only after a step that it has passed its limit.
	release, err := m.histories.Lease(ctx, int64(mostBytes+selection.StepBytes), nameOf(q), historyLeaseTime)
	if err != nil {
		return nil, fmt.Errorf("wait for the replays of other histories: %w", err)
	}
	defer release()
	all, err := m.peekWithin(ctx, m.latest(q), 0, count, math.MaxInt, mostBytes)
	held := int64(sizeOf(all))
	m.histories.Add(held)
	context.AfterFunc(ctx, func() { m.histories.Release(held) })
	return all, err
}

// latest returns the current metadata of q, or q itself if the queue was deleted. After a wait, the queue may have another master.
func (m *Masters) latest(q *state.Queue) *state.Queue {
	if now, exists := m.record(q.ID); exists {
		return now
	}
	return q
}

func sizeOf(all []queuehost.PeekedMessage) (bytes int) {
	for _, p := range all {
		bytes += len(p.Body) + len(p.Properties)
	}
	return bytes
}

// peekWithin is Peek with a limit in bytes, beyond which it returns ErrPeekTooLarge. It asks the master in steps, and follows a
// successor if the master meets damage.
func (m *Masters) peekWithin(ctx context.Context, q *state.Queue, skip, count, truncate, mostBytes int) ([]queuehost.PeekedMessage, error) {
	if q.Status == state.QueueDown {
		return nil, fmt.Errorf("peek into %s: %w", nameOf(q), ErrQueueDown)
	}
	var out []queuehost.PeekedMessage
	size := 0
	next := uint64(0)           // the position at which the next step begins
	if q.Type == state.Stream { // its messages are found by their offsets
		next, skip = stream.Position(int64(skip)), 0
	}
	for len(out) < count { // A long queue is read in steps, so that it can serve its clients in between.
		step := queuehost.PeekRequest{Queue: q.ID, From: next, Skip: skip, Count: count - len(out), Truncate: truncate}
		a, err := m.copies.Peek(ctx, q.Master, step)
		if err == nil && a.Damaged {
			q, a, err = m.peekAtSuccessor(ctx, q, step)
		}
		if err != nil {
			return nil, fmt.Errorf("peek into %s on %s: %w", nameOf(q), q.Master, err)
		}
		size += sizeOf(a.Messages)
		if size > mostBytes {
			return nil, ErrPeekTooLarge
		}
		out = append(out, a.Messages...)
		next, skip = a.Next, a.Skip
		if next == 0 { // the queue has no more messages
			break
		}
	}
	return out, nil
}

// peekAtSuccessor repeats a step at which the master met damage, until an intact copy has taken over. It also returns the queue's new
// metadata.
func (m *Masters) peekAtSuccessor(
	ctx context.Context, q *state.Queue, step queuehost.PeekRequest,
) (*state.Queue, queuehost.PeekAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, successorTimeout)
	defer cancel()
	for {
		if !retry.Sleep(ctx, syncPoll) {
			return q, queuehost.PeekAnswer{}, fmt.Errorf("a message is damaged, and no other copy took over: %w", ctx.Err())
		}
		q = m.latest(q)
		if a, err := m.copies.Peek(ctx, q.Master, step); err == nil && !a.Damaged {
			return q, a, nil
		}
	}
}
