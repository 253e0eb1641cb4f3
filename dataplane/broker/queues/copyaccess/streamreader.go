package copyaccess

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/dataplane/link"
	"warren/dataplane/stream"
	"warren/metadata/base/retry"
)

const (
	// A reader without a copy on its node polls the master, at an interval that grows from pollFirst to pollLast.
	pollFirst = 2 * time.Millisecond
	pollLast  = 100 * time.Millisecond
	// startWait is how long a new consumer waits for the messages that were published before it came to become safe, which means readable
	// for consumers. After that it starts anyway, and receives those messages too.
	startWait = time.Second
	// startTimeout is how long a new consumer waits for an answer from the master, and startCallTimeout bounds each of its calls.
	startTimeout     = 30 * time.Second
	startCallTimeout = 2 * time.Second
	// readTimeout bounds one call for a batch, which may be one very large message.
	readTimeout = time.Minute
)

// ErrStreamGone ends the reading of a stream that has been deleted.
var ErrStreamGone = errors.New("the stream has been deleted")

// StreamReader reads a stream for one consumer. It reads from this node's copy while that is complete, and otherwise from the master. It is
// for one caller at a time.
type StreamReader struct {
	copies      *Copies
	queue       uint64
	filter      *stream.Filter
	awaitCopies bool // see stream.AwaitCopies
	position    uint64
	start       *startRequest // not nil until position is known
	view        logView       // the part of the local copy that may be read without its actor
	room        streamRoom    // the memory that is reserved for the batches
}

// ReadStream returns a reader that is positioned where the consumer starts.
func (cs *Copies) ReadStream(ctx context.Context, queue uint64, start stream.Start, filter *stream.Filter) (*StreamReader, error) {
	r := &StreamReader{copies: cs, queue: queue, filter: filter, awaitCopies: start.AwaitCopies}
	r.room.pools, r.room.who = cs.Pools, "consumers of streams"
	if start.Kind == stream.AtOffset {
		r.position = stream.Position(start.Value)
		return r, nil
	}
	ctx, cancel := cs.Stalls.WithTimeout(ctx, startTimeout)
	defer cancel()
	r.start = &startRequest{Queue: queue, Start: start}
	began := time.Now()
	for backoff := (retry.Backoff{First: pollFirst, Max: pollLast}); ; {
		overdue := time.Since(began) > startWait
		err := r.findStart(ctx, overdue)
		if err == nil && (r.start == nil || overdue) { // A new master without a majority knows no safe position yet. Read then asks again.
			return r, nil
		}
		if errors.Is(err, ErrStreamGone) || !backoff.Wait(ctx) {
			return nil, fmt.Errorf("find where a consumer of a stream starts: %w", errors.Join(err, ctx.Err()))
		}
	}
}

// findStart asks the master once where the consumer starts, and sets the position if the answer is final. An answer is final when all
// messages that were published before the consumer came are safe or, if the start is overdue, when the master knows any safe position.
func (r *StreamReader) findStart(ctx context.Context, overdue bool) error {
	a, err := askMaster[startAnswer](ctx, r, startCallTimeout, callStreamStart, r.start)
	if err != nil {
		return err
	}
	r.start.End = a.End
	goodEnough := a.Safe > 0 && overdue
	if a.Safe >= a.End || goodEnough {
		r.position, r.start = a.Position, nil
	}
	return nil
}

// Read waits for the next messages, through failovers. It returns more than the consumer wants only if the node has
// memory to spare. It fails only when ctx ends or the stream has been deleted.
func (r *StreamReader) Read(ctx context.Context, wanted int) ([]stream.Record, error) {
	return r.read(ctx, wanted, true)
}

// Poll is like Read, but returns no messages at the end of the stream instead of waiting.
func (r *StreamReader) Poll(ctx context.Context, wanted int) ([]stream.Record, error) {
	return r.read(ctx, wanted, false)
}

// read reserves memory and fetches batches until one has messages. When there is nothing to read, it returns at once unless wait is set.
// Errors other than the stream's deletion are retried.
func (r *StreamReader) read(ctx context.Context, wanted int, wait bool) ([]stream.Record, error) {
	for backoff := (retry.Backoff{First: pollFirst, Max: pollLast}); ctx.Err() == nil; {
		limit, err := r.room.take(ctx, wanted)
		if err != nil {
			return nil, err
		}
		b, changed, err := r.fetch(ctx, limit)
		r.room.keep(&b)
		switch {
		case errors.Is(err, ErrStreamGone):
			return nil, err
		case err == nil && b.Next > r.position:
			backoff.Reset()
			r.position = b.Next
			if len(b.Records) > 0 {
				return b.Records, nil
			}
		case err == nil && b.NeededBytes > 0: // a large body is next: reserve its memory, and read again at once
		case !wait:
			return nil, nil
		case changed != nil:
			retry.SleepOr(ctx, time.Minute, changed)
		default:
			backoff.Wait(ctx)
		}
	}
	return nil, ctx.Err()
}

// Delivered releases the memory of the last batch. The caller must no longer hold any of its messages.
func (r *StreamReader) Delivered() { r.room.releaseRoom() }

// Close gives back the reader's memory.
func (r *StreamReader) Close() {
	r.room.releaseRoom()
	r.setView(logView{})
}

// setView replaces the reader's view of the local copy, and releases the cursor of the old view.
func (r *StreamReader) setView(v logView) {
	if r.view.cursor != nil {
		r.view.cursor.Release()
	}
	r.view = v
}

// fetch reads a batch, which may be empty: from the present view of the local copy, from a new view, or else from the master. If
// changed is not nil, there is nothing to read before that channel is closed.
func (r *StreamReader) fetch(ctx context.Context, limit stream.Limit) (b stream.Batch, changed <-chan struct{}, err error) {
	if r.start != nil {
		return b, nil, r.findStart(ctx, true)
	}
	if r.position < r.view.safe {
		b, err = stream.Read(r.view.cursor, r.position, r.view.safe, r.filter, limit)
		if err == nil && (b.Next > r.position || b.NeededBytes > 0) {
			return b, nil, nil
		}
	}
	r.setView(logView{})
	if v, err := r.copies.openLogView(ctx, r.queue, r.position, r.awaitCopies); err == nil {
		if v.from >= v.safe {
			return stream.Batch{}, v.changed, nil
		}
		if b, err = stream.Read(v.cursor, v.from, v.safe, r.filter, limit); err == nil {
			r.setView(v)
			return b, nil, nil
		}
	}
	request := readRequest{r.queue, r.position, r.filter, r.awaitCopies, new(limit)}
	b, err = askMaster[stream.Batch](ctx, r, readTimeout, callStreamRead, &request)
	return b, nil, err
}

// askMaster calls a method at the node of the stream's present master. It returns ErrStreamGone if the stream has been deleted.
func askMaster[A any](ctx context.Context, r *StreamReader, timeout time.Duration, method string, question any) (none A, _ error) {
	q, exists := r.copies.Record(r.queue)
	if !exists {
		return none, ErrStreamGone
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return link.Ask[A](ctx, r.copies.Peers, q.Master, method, question)
}
