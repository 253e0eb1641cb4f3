package copyaccess

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"warren/dataplane/mirror"
	"warren/dataplane/mirror/snapshot"
)

// ErrBehind means that a backup has asked a mirror for messages that are still on their way to it.
var ErrBehind = errors.New("this node's copy of the queue has not reached these positions")

// Backups serves backups and restores from this node's copies of queues (docs/design/backup.md). A backup runs while clients go on using
// the queues. So the backup's session watches each copy through a snapshot.Tap, a wrapper of the copy's store that keeps the messages which
// the queue removes before the backup has read them. The backup tool calls Survey to learn what the copies hold, Mark to fix where each
// copy ends, and Read to fetch the messages in blocks. A large block travels in several pieces.
type Backups struct {
	Copies   *Copies
	Sessions *snapshot.Sessions
	// Blocked reports whether a resource alarm blocks publishers.
	Blocked func() bool
}

// visitComplete runs f in the actor of the copy that t names. It fails unless that copy holds the whole queue, and is still the same
// member of the view as when the backup chose it.
func visitComplete[T any](ctx context.Context, cs *Copies, t snapshot.Target, f func(*mirror.Replica, *snapshot.Tap) (T, error)) (T, error) {
	return visit(ctx, cs, t.Queue, func(c Copy) (none T, _ error) {
		replica := c.Replica()
		if replica == nil || replica.Self().JoinIndex != t.JoinIndex || !replica.IsComplete() {
			return none, ErrIncomplete
		}
		return f(replica, c.Tap())
	})
}

// Survey reports what each of the requested copies holds. With r.Watch it also makes the backup's session watch them. The error of
// one copy goes into that copy's Fault.
func (b Backups) Survey(ctx context.Context, r snapshot.SurveyRequest) (all []snapshot.Survey, _ error) {
	if len(r.Targets) > snapshot.MaxTargets {
		return nil, fmt.Errorf("request for %d queues exceeds the limit of %d", len(r.Targets), snapshot.MaxTargets)
	}
	for _, t := range r.Targets {
		s, err := visitComplete(ctx, b.Copies, t, func(replica *mirror.Replica, tap *snapshot.Tap) (snapshot.Survey, error) {
			if r.Watch {
				if err := b.Sessions.Watch(r.Session, tap, t); err != nil {
					return snapshot.Survey{}, err
				}
			}
			return snapshot.TakeSurvey(replica)
		})
		s.Queue = t.Queue
		if err != nil {
			s.Fault = err.Error()
		}
		all = append(all, s)
	}
	return all, nil
}

// Mark reports the position at which each watched copy ends now. It asks each copy's actor, because a mirror passes a message on
// before it stores it.
func (b Backups) Mark(ctx context.Context, r snapshot.MarkRequest) (all []snapshot.Mark, _ error) {
	if len(r.Targets) > snapshot.MaxTargets {
		return nil, fmt.Errorf("request for %d queues exceeds the limit of %d", len(r.Targets), snapshot.MaxTargets)
	}
	for _, t := range r.Targets {
		m, err := visitComplete(ctx, b.Copies, t, func(_ *mirror.Replica, tap *snapshot.Tap) (snapshot.Mark, error) {
			next, err := b.Sessions.Mark(r.Session, t.Queue, tap)
			return snapshot.Mark{Next: next, Messages: new(uint64(tap.Stats().Messages))}, err
		})
		m.Queue = t.Queue
		if err != nil {
			m.Fault, m.DeletedIdle = err.Error(), b.Sessions.DeletedIdle(r.Session, t.Queue)
		}
		all = append(all, m)
	}
	return all, nil
}

// Read returns the next block of the requested messages. A block that is larger than one piece is kept in the session, and later
// requests with an Offset fetch its other pieces.
func (b Backups) Read(ctx context.Context, r snapshot.ReadRequest) (block snapshot.Block, err error) {
	if len(r.Positions) == 0 {
		return block, errors.New("request for messages names no position")
	}
	transfer := snapshot.Transfer{Session: r.Session, Queue: r.Target.Queue, First: r.Positions.First()}
	if r.Offset != 0 {
		block.Data, err = b.Sessions.Piece(transfer, r.Offset, r.Piece())
		return block, err
	}
	block, err = b.collect(ctx, r)
	if err != nil {
		return block, err
	}
	b.Sessions.MarkSent(r.Session, r.Target.Queue, block)
	block.Encode()
	if block.Size > r.Piece() {
		err = b.Sessions.Offer(transfer, block.Data)
		block.Data = slices.Clone(block.Data[:r.Piece()]) // cloned, because the sender recycles the buffer
	}
	return block, err
}

// collect reads one block of messages from a complete copy, and notes the losses among the positions. It fails if the copy has not
// reached the last position.
func (b Backups) collect(ctx context.Context, r snapshot.ReadRequest) (snapshot.Block, error) {
	return visitComplete(ctx, b.Copies, r.Target, func(replica *mirror.Replica, tap *snapshot.Tap) (snapshot.Block, error) {
		if r.Positions.Last() >= tap.Stats().NextSeq {
			return snapshot.Block{}, ErrBehind
		}
		cursor := tap.Cursor() // A separate cursor leaves the consumers' read-ahead buffer alone.
		defer cursor.Release()
		found, err := snapshot.Collect(b.Sessions.Getter(r.Session, r.Target.Queue, cursor), snapshot.EpochsOf(replica), r.Positions)
		found.NoteLosses(r.Positions, snapshot.LossesOf(replica))
		return found, err
	})
}

// ReadMany returns the first block of each request, as far as the blocks fit into one piece. It stops before a request that fails,
// whose error the caller can get with Read.
func (b Backups) ReadMany(ctx context.Context, many snapshot.ReadRequests) (blocks []snapshot.Block, _ error) {
	size := 0
	for _, r := range many.Reads[:min(len(many.Reads), snapshot.MaxTargets)] {
		r.Address = many.Address
		if len(r.Positions) == 0 {
			break
		}
		block, err := b.collect(ctx, r)
		size += block.Size
		if err != nil || size > r.Piece() {
			break
		}
		b.Sessions.MarkSent(r.Session, r.Target.Queue, block)
		block.Encode()
		blocks = append(blocks, block)
	}
	return blocks, nil
}

// Digests returns a digest of the messages that each request names. Messages that the copy lacks are left out of it.
func (b Backups) Digests(ctx context.Context, many snapshot.ReadRequests) (sums [][]byte, _ error) {
	if len(many.Reads) > snapshot.MaxTargets {
		return nil, fmt.Errorf("request for %d digests exceeds the limit of %d", len(many.Reads), snapshot.MaxTargets)
	}
	for _, r := range many.Reads {
		digest := snapshot.NewDigest()
		for r.Address = many.Address; len(r.Positions) > 0; {
			block, err := b.collect(ctx, r)
			if err != nil {
				return nil, err
			}
			digest.AddCollected(block)
			r.Positions = r.Positions.Without(snapshot.Between(0, block.Next))
		}
		sums = append(sums, digest.Sum())
	}
	return sums, nil
}
