package queuehost

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
)

// This file moves or deletes single messages at an operator's request, on their queue's master. Moved messages travel as dead letters, so
// their target queues recognise a repeat (see package messageadmin).

// TargetTimeout is how long a batch waits for its targets, which may be failing over.
const TargetTimeout = 20 * time.Second

// A request is split into small batches, of which several are in flight. So reading, sending and disk writes overlap, and no queue's actor
// is busy for long. After longestRequest, the request is answered with what is done by then.
const (
	batchMessages   = 256
	batchBytes      = 1 << 20
	batchesUnderWay = 24
	longestRequest  = time.Second
)

var errBeingMoved = errors.New("some of the messages are being moved already")

// Settle asks a queue's master to move or delete messages. After an error, some of the messages may have been moved or deleted.
func (r Remote) Settle(ctx context.Context, node string, b *selection.Batch) (s selection.BatchResult, err error) {
	err = r.ask(ctx, node, callSettle, b, &s)
	return s, err
}

// stage says how far a batch has progressed.
type stage uint8

const (
	// storing means that the messages may not be on all copies yet. They cannot be sent, because a failover could give them other
	// positions, and so other origins.
	storing  stage = iota
	sending        // the letters wait for their targets' answers
	removing       // the removal from this queue waits to be stored
	// confirmed means that no copy can send the letters again, and that their targets were told so.
	confirmed
)

// batch is a part of an operator's request to move or delete messages. Its messages are borrowed from the queue process, so that no
// consumer gets them. fates has the outcome for each message, or 0 while that is undecided. After letters.take, only the queue's actor
// changes the batch.
type batch struct {
	selection.Batch
	messages []origin.MovedMessage
	bytes    int
	fates    []selection.Outcome
	open     map[uint64]int // maps the position of each borrowed message without a fate to its index
	stage    stage
	barrier  queue.Barrier
	timeout  *time.Timer
	done     chan error // buffered; gets the batch's result
}

// id returns the origin under which the i-th message travels. It is made of the message's queue and position, so a target
// recognises a repeat.
func (b *batch) id(i int) backingqueue.OriginID {
	l := queue.Letter{Position: protocol.Position{Epoch: b.Epochs[i], Seq: b.Seqs[i]}}
	return l.ID(backingqueue.ID(b.Queue))
}

func (b *batch) target(i int) backingqueue.ID { return backingqueue.ID(b.Targets[i]) }

// settle moves or deletes the messages of a request at their master, and returns their fates in order. It keeps several batches in flight.
// It begins no further batch after a refusal or after longestRequest, so the answer may cover only a part of the request.
func (s Server) settle(ctx context.Context, request selection.Batch) (none selection.BatchResult, _ error) {
	n := len(request.Seqs)
	lacksTargets := request.Destination != nil && len(request.Targets) != n
	if n > selection.StepMessages || len(request.Epochs) != n || lacksTargets {
		return none, fmt.Errorf("request to settle %d messages is malformed", n)
	}
	r, err := s.read(ctx, request.Queue)
	if err != nil {
		return selection.BatchResult{RetryReason: err.Error()}, nil // RetryReason tells the caller why to try again
	}
	defer r.end()
	var done selection.BatchResult
	var underWay []*batch
	bytes, end, goesOn := 0, time.Now().Add(longestRequest), len(request.Seqs) > 0
	for goesOn || len(underWay) > 0 {
		if goesOn && len(underWay) < batchesUnderWay && bytes < selection.StepBytes {
			b, err := r.begin(ctx, &request)
			if err == nil {
				underWay, bytes = append(underWay, b), bytes+b.bytes
			} else if ctx.Err() != nil { // the actor may still start the batch
				return none, err
			} else if len(underWay)+len(done.Outcomes) == 0 {
				done.RetryReason = err.Error()
			}
			goesOn = err == nil && len(request.Seqs) > 0
			continue
		}
		b := underWay[0]
		if err := b.await(ctx); err != nil {
			return none, err
		}
		done.Outcomes, underWay, bytes = append(done.Outcomes, b.fates...), underWay[1:], bytes-b.bytes
		// The fates from Refused on mean that a target did not take a message.
		goesOn = goesOn && slices.Max(b.fates) < selection.Refused && time.Now().Before(end)
	}
	return done, nil
}

// begin takes the next batch off a request, and hands it to the actor.
func (r *storeReading) begin(ctx context.Context, rest *selection.Batch) (*batch, error) {
	b := &batch{Batch: *rest, done: make(chan error, 1)}
	if err := b.read(r); err != nil {
		return nil, err
	}
	n := len(b.fates)
	rest.Epochs, rest.Seqs, rest.Targets = rest.Epochs[n:], rest.Seqs[n:], rest.Targets[min(n, len(rest.Targets)):]
	b.open = make(map[uint64]int, n)
	return ask(ctx, r.c, func() (*batch, error) { return b, r.c.letters.take(b, r) })
}

func (b *batch) await(ctx context.Context) error {
	select {
	case err := <-b.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// read takes as many messages of the request as fit into the batch. For a move it reads each message and rewrites it for its
// destination. A message that is gone or malformed gets its fate at once.
func (b *batch) read(r *storeReading) error {
	most := min(len(b.Seqs), batchMessages)
	if b.Destination != nil {
		b.messages = make([]origin.MovedMessage, 0, most)
	}
	for i := 0; i < most && b.bytes < batchBytes; i++ {
		var fate selection.Outcome
		if !selection.SameEpoch(b.Epochs[i], r.EpochOf(b.Seqs[i])) { // the position now belongs to another master's message
			fate = selection.WasGone
		}
		if b.Destination != nil {
			e, held, err := r.Cursor.Get(b.Seqs[i])
			if err != nil {
				return err
			}
			m, err := b.Destination.Rewrite(e.Message, b.TrimXDeath, r.horizon.Time)
			if !held {
				fate = selection.WasGone
			} else if err != nil {
				fate = selection.Malformed
			}
			// IsRetry says that an earlier attempt got no answer. NoEviction makes a full target refuse the message instead of dropping others.
			b.messages = append(b.messages, origin.MovedMessage{ID: b.id(i), Message: m, IsRetry: b.IsRetry, NoEviction: b.NoEviction})
			b.bytes += message.Size(&m)
		}
		b.fates = append(b.fates, fate)
	}
	return nil
}

// take borrows the batch's messages from the queue process, and starts the batch's timeout. A message that is gone, held by a
// consumer or leaving gets that fate instead. take refuses the whole batch if the master does not serve, or if another batch has one
// of the messages.
func (l *letters) take(b *batch, r *storeReading) error {
	p := l.c.process
	if !r.masterServes() || !l.c.leases.held() {
		return errUnsettled
	}
	for i, fate := range b.fates {
		switch state, _ := p.StateOf(b.Seqs[i]); {
		case fate != 0:
		case state == selection.Moving:
			return errBeingMoved
		case state == selection.Gone:
			b.fates[i] = selection.WasGone
		case state == selection.Held:
			b.fates[i] = selection.WasHeld
		case state == selection.Leaving:
			b.fates[i] = selection.WasLeaving
		}
	}
	for i, fate := range b.fates {
		if _, twice := b.open[b.Seqs[i]]; twice {
			b.fates[i] = selection.WasGone
		} else if fate == 0 {
			p.Lend(b.Seqs[i], r.store.BodySize(b.Seqs[i]))
			b.open[b.Seqs[i]] = i
		}
	}
	// The batches of one request share a barrier, since all their messages were in the queue before the first batch.
	if r.barrier == (queue.Barrier{}) {
		r.barrier = p.Barrier()
	}
	b.barrier = r.barrier
	b.timeout = time.AfterFunc(TargetTimeout, func() { l.c.do(func() error { l.timeOutBatch(b); return nil }) })
	l.batches = append(l.batches, b)
	return nil
}

// advance moves each batch to its next stage where it can. A batch is sent once all copies have stored its messages, removed once all
// targets have answered, and finished once the removal is stored. Before it finishes, the queue's reserve is dismissed, since those copies
// still have the messages.
func (l *letters) advance() {
	for _, b := range slices.Clone(l.batches) {
		stored, err := l.c.process.Stored(b.barrier)
		switch {
		case err != nil: // letters.forget will end the batch
		case b.stage == storing && stored && l.c.leases.held(): // Without the leases, a new master may have moved the messages already.
			l.dispatch(b)
		case b.stage == sending && len(b.open) == 0:
			l.remove(b)
		case b.stage == removing && stored && l.c.reserveIsDismissible() && slices.Contains(b.fates, selection.Removed):
			l.c.dismissReserve()
		case b.stage == removing && stored:
			l.finish(b)
		}
	}
}

// dispatch publishes the open messages of a batch, in runs with the same target. Without a destination the messages are only to be
// deleted, and get that fate at once.
func (l *letters) dispatch(b *batch) {
	b.stage, l.c.flushAgain = sending, true
	for i, end := 0, 0; i < len(b.fates); i = end {
		end = i + 1
		switch {
		case b.fates[i] != 0:
		case b.Destination == nil:
			b.fates[i] = selection.Removed
			delete(b.open, b.Seqs[i])
		default:
			for end < len(b.fates) && b.fates[end] == 0 && b.target(end) == b.target(i) {
				end++
			}
			l.c.host.cfg.Clients.PublishMoved(b.target(i), b.messages[i:end])
		}
	}
	b.messages = nil
}

// handleMoveAnswer handles a target queue's answer, and reports whether it is about a message of a batch.
func (l *letters) handleMoveAnswer(target backingqueue.ID, id backingqueue.OriginID, code protocol.Code) bool {
	for _, b := range l.batches {
		// The origin of a letter carries the message's position in Channel.
		i, open := b.open[id.Channel]
		if !open || b.stage != sending || b.target(i) != target || b.id(i) != id {
			continue
		}
		delete(b.open, id.Channel)
		switch code {
		case 0: // the target has accepted the message
			b.fates[i] = selection.Removed
		case protocol.ErrRefused:
			b.fates[i] = selection.Refused
			l.c.host.cfg.Clients.Confirm(target, id) // lets the target forget the letter
		case protocol.ErrDeleted:
			b.fates[i] = selection.TargetDeleted
		default:
			b.fates[i] = selection.Unanswered
		}
		return true
	}
	return false
}

// timeOutBatch ends the wait of a batch that has timed out. Its unanswered messages stay in this queue. A target that did get such a message
// remembers it for as long as it stays here, so a second attempt does not duplicate it.
func (l *letters) timeOutBatch(b *batch) {
	if !slices.Contains(l.batches, b) || b.stage > sending || !l.c.process.IsActingMaster() {
		return
	}
	open := slices.Sorted(maps.Values(b.open))
	clear(b.open)
	if b.stage == storing {
		l.drop(b, errUnsettled)
	}
	for _, i := range open {
		if b.stage == sending {
			b.fates[i] = selection.Unanswered
			l.c.host.cfg.Clients.Forget(b.target(i), b.id(i))
		} else if l.c.process.IsActingMaster() {
			l.c.process.PutBack(b.Seqs[i])
		}
	}
}

// remove deletes the messages that their targets have accepted from this queue, and makes those that were refused or unanswered ready
// again.
func (l *letters) remove(b *batch) {
	p := l.c.process
	b.stage, l.c.flushAgain = removing, true
	var leaving []uint64
	for i, fate := range b.fates {
		switch fate {
		case selection.Removed:
			leaving = append(leaving, b.Seqs[i])
		case selection.Refused, selection.TargetDeleted, selection.Unanswered:
			p.PutBack(b.Seqs[i]) // A priority queue reads the message here, and may stop because of damage.
			if !p.IsActingMaster() {
				return
			}
		}
	}
	b.barrier = p.Discard(leaving, b.Destination != nil)
}

// finish answers the operator once the removal is stored. If all copies have stored it, the targets are told to forget the letters.
// Otherwise a copy that is away could send the letters again, so the targets must keep them for deduplication until a later sweep finds
// them obsolete.
func (l *letters) finish(b *batch) {
	if passed, _ := l.c.process.Passed(b.barrier); passed && b.Destination != nil {
		for i, fate := range b.fates {
			if fate == selection.Removed {
				l.c.host.cfg.Clients.Confirm(b.target(i), b.id(i))
			}
		}
		b.stage = confirmed
	}
	l.drop(b, nil)
}

// drop ends a batch, and answers its request with why, which is nil for success. Unless the batch is confirmed, this node stops
// sending its letters.
func (l *letters) drop(b *batch, why error) {
	if b.Destination != nil && (b.stage == sending || b.stage == removing) {
		for i, fate := range b.fates {
			if fate == 0 || fate == selection.Removed {
				l.c.host.cfg.Clients.Forget(b.target(i), b.id(i))
			}
		}
	}
	b.timeout.Stop()
	b.done <- why
	l.batches = slices.DeleteFunc(l.batches, func(other *batch) bool { return other == b })
}
