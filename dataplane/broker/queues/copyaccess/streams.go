package copyaccess

import (
	"context"
	"math"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/stream"
)

// This file serves the readers of streams (streamreader.go). Unlike a queue's consumer, a reader fetches its messages itself: from the copy
// on its own node if that is complete, and otherwise from the master by the calls here.

// The names of the remote calls with which readers of streams ask the master. A position of a stream is safe once consumers may read it.
const (
	callStreamStart = "stream.start"
	callStreamRead  = "stream.read"
)

// startRequest asks the master for the position at which a new consumer starts.
type startRequest struct {
	Queue uint64       `msgpack:"q"`
	Start stream.Start `msgpack:"s"`
	// End is where the stream ended when the consumer came, or 0 in its first request.
	End uint64 `msgpack:"e"`
}

// startAnswer holds the consumer's start position, chosen among the messages before both End and Safe.
type startAnswer struct {
	Position uint64 `msgpack:"p"`
	End      uint64 `msgpack:"e"`
	Safe     uint64 `msgpack:"s"` // 0 if the master does not know it yet
}

// readRequest asks the master for one batch of messages, from the position From on.
type readRequest struct {
	Queue  uint64         `msgpack:"q"`
	From   uint64         `msgpack:"f"`
	Filter *stream.Filter `msgpack:"x"`
	// AwaitCopies is stream.AwaitCopies.
	AwaitCopies bool `msgpack:"p,omitempty"`
	// Limit is nil if the reader takes a whole batch, and messages of any size.
	Limit *stream.Limit `msgpack:"l,omitempty"`
}

// logView lets a goroutine other than the copy's actor read a complete copy, from the position from up to safe, exclusive. So disk reads
// delay no publisher and no other reader.
type logView struct {
	cursor     backingqueue.Cursor
	from, safe uint64
	changed    <-chan struct{}
}

// openLogView returns a view in which a reader can go on from a position, skipping what retention has removed. Only the actor can tell
// such a gap from messages that the disk has lost. It fails if the copy is incomplete, or if the reader must wait at a lost
// message.
func (cs *Copies) openLogView(ctx context.Context, queue, from uint64, awaitCopies bool) (logView, error) {
	return visit(ctx, cs, queue, func(c Copy) (v logView, _ error) {
		if c.Replica() == nil {
			return v, ErrIncomplete
		}
		v.cursor, v.from = c.Replica().Store().Cursor(), from
		v.safe, v.changed = c.Replica().SafePosition()
		if next, held := v.cursor.Next(from); held && next < v.safe {
			v.from = next
		} else {
			v.safe = min(v.safe, from) // nothing can be read yet, so the view is empty
		}
		// This check comes last, because another reader may meet damage at any time and leave a gap.
		if !c.Replica().IsComplete() || !c.ReaderMaySkip(from, v.from, awaitCopies) {
			return logView{}, ErrIncomplete
		}
		return v, nil
	})
}

// streamStart answers callStreamStart at the master: it finds the position at which a new consumer starts, among the safe messages
// that were there when the consumer came.
func (cs *Copies) streamStart(ctx context.Context, r startRequest) (a startAnswer, err error) {
	type master struct {
		startAnswer
		cursor backingqueue.Cursor
	}
	m, err := visit(ctx, cs, r.Queue, func(c Copy) (master, error) {
		if !c.IsActingMaster() {
			return master{}, ErrNotMaster
		}
		store := c.Replica().Store()
		return master{startAnswer{End: max(store.Stats().NextSeq, 1), Safe: c.Process().SafeEnd()}, store.Cursor()}, nil
	})
	a = m.startAnswer
	if r.End != 0 {
		a.End = min(a.End, r.End)
	}
	if err != nil || a.Safe == 0 {
		return a, err
	}
	defer m.cursor.Release()
	a.Position, err = r.Start.Find(m.cursor, min(a.End, a.Safe), cs.Clock.Time(), cs.Clock.Calendar().OfQueue(r.Queue))
	return a, err
}

// streamRead answers callStreamRead with one batch. It does not wait for messages, since waiting readers would use up the link's
// handlers.
func (cs *Copies) streamRead(ctx context.Context, r readRequest) (stream.Batch, error) {
	v, err := cs.openLogView(ctx, r.Queue, r.From, r.AwaitCopies)
	if err != nil {
		return stream.Batch{}, err
	}
	defer v.cursor.Release()
	limit := stream.Limit{Messages: stream.BatchMessages, Bytes: stream.BatchBytes, Body: math.MaxInt64}
	if r.Limit != nil {
		limit = *r.Limit
	}
	return stream.Read(v.cursor, v.from, v.safe, r.Filter, limit)
}
