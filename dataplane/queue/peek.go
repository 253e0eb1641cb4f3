package queue

import (
	"errors"

	"warren/dataplane/backingqueue"
)

// ErrIdle: the process is not that of an acting master.
var ErrIdle = errors.New("the queue has no acting master here")

// Peeked is a message that was looked at. Taken: somebody has it and has not acknowledged it yet, or it is on its way as a dead letter.
type Peeked struct {
	backingqueue.Entry
	Taken bool
	// Returns is how often it was given back, in a queue that counts that.
	Returns int
	// Due is when a message that waits for a retry will be ready, in Unix milliseconds; else 0. It is not Taken.
	Due int64
}

// Limits of one Peek, which holds up the queue.
const (
	peekPositions = 10_000
	PeekBytes     = 16 << 20 // of bodies
)

// Peek returns messages in the order of their positions and changes nothing. It begins at a position and passes over skip messages. It
// stops after count messages, or earlier at a limit: next is then where to go on, and left how many there are yet to pass over. next is 0
// at the end of the queue.
func (p *Process) Peek(from uint64, skip, count int) (out []Peeked, next uint64, left int, err error) {
	if !p.active() {
		return nil, 0, 0, ErrIdle
	}
	bytes := 0
	for range peekPositions {
		seq, ok := p.b.Next(from)
		if !ok {
			return out, 0, skip, nil
		}
		if skip == 0 && (len(out) >= count || bytes >= PeekBytes) {
			return out, seq, 0, nil
		}
		if from = seq + 1; skip > 0 {
			skip--
			continue
		}
		e, ok, err := p.b.Get(seq)
		if err != nil {
			return nil, 0, 0, err
		}
		if ok {
			out = append(out, p.peeked(e))
			bytes += len(e.Message.Body) + len(e.Message.Properties)
		}
	}
	return out, from, skip, nil
}

func (p *Process) peeked(e backingqueue.Entry) Peeked {
	if p.retries.has(e.Seq) {
		return Peeked{Entry: e, Returns: p.returns(e.Seq), Due: p.b.Due(e.Seq)}
	}
	return Peeked{Entry: e, Taken: p.taken(e.Seq), Returns: p.returns(e.Seq)}
}
