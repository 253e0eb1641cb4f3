package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	queuecontents "warren/dataplane/broker/queues/contents"
	"warren/dataplane/mirror/snapshot"
)

// This file copies the queues' messages from the nodes into a backup's directory. The backup makes passes over the queues while they are in
// use, and each pass reads what the directory still lacks. Messages are stored in blocks, and a block's span is the range from its first
// position to its last. The cut is the moment whose contents the backup records.

const (
	nodesAtOnce = 8
	// parallelReads is how many blocks are read at a time. More would take too much CPU from the clients of a small node.
	parallelReads = 2
	// partBytes is roughly how much of one queue a reader copies before it takes the next part.
	partBytes = 16 << 20
)

var (
	errAnswer  = errors.New("the node's answer does not fit the request")
	errDamaged = errors.New("the copy that was read has damaged messages")
)

// source is the state of one queue while it is backed up. In each pass, a survey asks one copy of the queue (reader) which message
// positions it holds, and the missing ones are read in blocks. A fault is a failure of the queue that a later pass may overcome.
type source struct {
	admin.BackupQueue
	reader  admin.BackupCopy
	earlier earlier // the queue's blocks in earlier backups, for reuse
	// masterFirst makes a standby read from the master, because only the master is sure to have seen every acknowledgement.
	masterFirst bool
	// survey.Held is the set of positions that the backup needs. All those below from have been read, so the node need not keep them.
	survey snapshot.Survey
	from   uint64
	left   uint64 // how many of survey.Held had left the queue when the cut marked its end
	idle   bool   // the queue has passed nothing on during the cut
	// lostBefore is the queue's losses at the first survey that reported any. They make the backup partial only if they may return.
	lostBefore *snapshot.Losses
	// sourcesAfterCut is BackupQueue.Sources as of the end of the cut.
	sourcesAfterCut *queuecontents.Sources

	faults     int       // total so far; after each, another copy is read
	failing    time.Time // since when every pass and cut has failed
	givenUpErr error     // why the backup has given the queue up, or nil

	mu     sync.Mutex      // guards the rest while readers run
	blocks []archive.Block // ascending between passes; their spans do not overlap
	gone   bool            // a wanted message was removed before it was read
	fault  error
	// damaged are the positions that could not be read from some copy. If the queue no longer holds such a position, it counts as lost,
	// although a consumer may have taken the message.
	damaged snapshot.Set
}

// assign stores the queue's current metadata and chooses the copy to read. It prefers a mirror, if possible on the node
// near, and takes another copy after each fault. The master is read if there is no mirror, after repeated faults, and for a
// standby.
func (q *source) assign(record admin.BackupQueue, near string) {
	q.BackupQueue = record
	copies := slices.Clone(record.Mirrors)
	if i := slices.IndexFunc(copies, func(c admin.BackupCopy) bool { return c.Node == near }); i > 0 {
		copies[0], copies[i] = copies[i], copies[0]
	}
	if q.faults >= 2*len(copies) { // a fault from a single failover does not shift the load to the master
		copies = append(copies, record.Master)
	}
	q.reader = copies[q.faults%len(copies)]
	if q.masterFirst && len(q.damaged) == 0 {
		q.reader = record.Master
	}
}

// missing returns why the queue is not in the backup, or "" if it is.
func (q *source) missing() string {
	switch {
	case q.Down:
		return "the queue is down"
	case q.givenUpErr != nil:
		return q.givenUpErr.Error()
	}
	return ""
}

// fail records the queue's first fault in this pass. A nil error changes nothing.
func (q *source) fail(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.fault = cmp.Or(q.fault, err)
}

// noteDamage records that the copy being read has damaged messages at these positions, which is a fault. The node begins the
// repair, and the next pass reads from another copy, or finds that the messages are given up.
func (q *source) noteDamage(damaged snapshot.Set) {
	if len(damaged) == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.fault = errDamaged
	q.damaged = snapshot.Union(q.damaged, damaged)
}

// lost counts the messages that the backup lacks because the queue has lost them since its first survey. It includes the losses that the
// queue reports, because damage is found not only by the backup's reads, but also by the queue itself, its consumers and the scrubber.
func (q *source) lost() uint64 {
	positions, count := q.damaged, uint64(0)
	if before, now := q.lostBefore, q.survey.Losses; now != nil {
		positions = snapshot.Union(positions, now.Positions.Without(before.Positions))
		count = now.Count - min(before.Count, now.Count)
	}
	return max(positions.Without(q.survey.Held).Count(), count)
}

// meanSize is about how many bytes a message of the queue takes in a block.
func (q *source) meanSize() uint64 { return uint64(q.survey.Bytes)/max(q.survey.Held.Count(), 1) + 64 }

func (q *source) failed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.fault != nil
}

// target names the copy that is read, for a request to its node.
func (q *source) target() snapshot.Target {
	return snapshot.Target{Queue: q.ID, JoinIndex: q.reader.JoinIndex, From: q.from, ForwardsMessages: q.Moves}
}

func targets(queues []*source) (all []snapshot.Target) {
	for _, q := range queues {
		all = append(all, q.target())
	}
	return all
}

// askByNode groups queues by the node whose copy is read, and calls sendRequest with batches of each node's queues. A failed request becomes
// the fault of the queues in its batch and in the node's later batches.
func (c *backupJob) askByNode(ctx context.Context, queues []*source, sendRequest func(context.Context, admin.Node, snapshot.Address, []*source) error) error {
	on := map[string][]*source{}
	for _, q := range queues {
		on[q.reader.Node], c.sessionNodes[q.reader.Node] = append(on[q.reader.Node], q), true
	}
	return forEachParallel(ctx, nodesAtOnce, slices.Sorted(maps.Keys(on)), func(ctx context.Context, node string) error {
		var err error
		for batch := range slices.Chunk(on[node], snapshot.MaxTargets) {
			if err == nil {
				err = c.cluster.at(ctx, node, func(ctx context.Context, n admin.Node) error {
					return sendRequest(ctx, n, snapshot.Address{Node: node, Session: c.session}, batch)
				})
			}
			for _, q := range batch {
				q.fail(err)
			}
		}
		return nil
	})
}

// survey asks which messages the queues hold, and drops the blocks that are no longer needed. With watch, the nodes begin
// to keep the messages that are removed before the tool has read them.
func (c *backupJob) survey(ctx context.Context, queues []*source, watch bool) error {
	return c.askByNode(ctx, queues, func(ctx context.Context, n admin.Node, at snapshot.Address, batch []*source) error {
		all, err := admin.BackupSurvey.All(ctx, n, snapshot.SurveyRequest{Address: at, Targets: targets(batch), Watch: watch})
		if err == nil && len(all) != len(batch) {
			err = errAnswer
		}
		if err != nil {
			return err
		}
		for i, q := range batch {
			q.survey, q.gone, q.idle = all[i], false, false
			if all[i].Fault != "" {
				q.fail(fmt.Errorf("%s: %s", at.Node, all[i].Fault))
				continue
			}
			q.blocks, q.lostBefore = current(q.blocks, &q.survey), cmp.Or(q.lostBefore, q.survey.Losses)
		}
		return nil
	})
}

// current reduces blocks to the messages that a queue holds, and sorts them. Of two whose spans overlap it drops the later one.
func current(blocks []archive.Block, s *snapshot.Survey) (kept []archive.Block) {
	for _, b := range blocks {
		// A block counts only for the positions of its own epoch, since a later master may have given the same positions to other messages.
		b.Positions = b.Positions.Intersect(s.Epochs.Span(b.Epoch)).Intersect(s.Held)
		if len(b.Positions) > 0 {
			kept = append(kept, b)
		}
	}
	sortBlocks(kept)
	disjoint := kept[:0]
	for _, b := range kept {
		if n := len(disjoint); n == 0 || disjoint[n-1].Positions.Last() < b.Positions.First() {
			disjoint = append(disjoint, b)
		}
	}
	return disjoint
}

func sortBlocks(blocks []archive.Block) {
	slices.SortStableFunc(blocks, func(a, b archive.Block) int { return cmp.Compare(a.Positions.First(), b.Positions.First()) })
}

// lacking returns the positions that still have to be read, as one set for each gap between the queue's blocks, so that blocks never
// interleave. A block that lacks a message within its span is dropped and read again.
func (q *source) lacking() (gaps []snapshot.Set) {
	q.blocks = slices.DeleteFunc(q.blocks, func(b archive.Block) bool {
		return snapshot.Between(b.Positions.First(), b.Positions.Last()+1).Intersect(q.survey.Held).Count() > b.Positions.Count()
	})
	from := uint64(0)
	gap := func(end uint64) {
		if s := snapshot.Between(from, end).Intersect(q.survey.Held); len(s) > 0 {
			gaps = append(gaps, s)
		}
	}
	for _, b := range q.blocks {
		gap(b.Positions.First())
		from = b.Positions.Last() + 1
	}
	gap(q.survey.Next)
	return gaps
}

// part is a set of one queue's messages that one reader copies.
type part struct {
	of        *source
	positions snapshot.Set
}

// copy reads the messages of the surveyed queues that the directory lacks, after reusing the blocks of earlier backups. It
// returns about how many bytes were to be read. A queue's failure is recorded as its fault; an error ends the backup.
func (c *backupJob) copy(ctx context.Context, queues []*source, throttled bool) (bytes int64, _ error) {
	queues = slices.DeleteFunc(slices.Clone(queues), (*source).failed)
	reuse := func(ctx context.Context, q *source) error { return c.reuse(ctx, q, throttled) }
	// atOnce returns its argument for a standby's round, and otherwise parallelReads.
	if err := forEachParallel(ctx, c.atOnce(queuesAtOnce), queues, reuse); err != nil {
		return 0, err
	}
	var parts []part
	var messages uint64
	perPart := uint64(partBytes)
	if throttled && c.BytesPerSecond > 0 { // use small parts, so that a low rate limit holds in every second
		perPart = min(perPart, c.BytesPerSecond/(2*parallelReads))
	}
	for _, q := range queues {
		size := q.meanSize()
		for _, gap := range q.lacking() {
			messages, bytes = messages+gap.Count(), bytes+int64(gap.Count()*size)
			for _, positions := range gap.Split(perPart/size + 1) {
				parts = append(parts, part{q, positions})
			}
		}
	}
	c.meter.expect(messages)
	parts, err := c.copyShortParts(ctx, parts, throttled)
	if err != nil {
		return 0, err
	}
	var silent sync.Map // nodes that timed out; their other queues fail without waiting
	err = forEachParallel(ctx, c.atOnce(distantReaders), parts, func(ctx context.Context, p part) error {
		if err, ok := silent.Load(p.of.reader.Node); ok {
			p.of.fail(err.(error))
		}
		fault, err := c.copyPart(ctx, p, throttled)
		p.of.fail(fault)
		if timedOut(fault) {
			silent.Store(p.of.reader.Node, fault)
		}
		return err
	})
	for _, q := range queues {
		sortBlocks(q.blocks)
		if q.fault == nil {
			q.from = q.survey.Next
		}
	}
	return bytes, err
}

// copyPart copies the messages of a part. It returns a fault of the queue, which another pass may overcome, or an error that ends the
// backup.
func (c *backupJob) copyPart(ctx context.Context, p part, throttled bool) (fault, err error) {
	q := p.of
	for left := p.positions; len(left) > 0 && !q.failed(); {
		block, fault := c.read(ctx, q, c.cluster.batchSize.first(left, q.meanSize()))
		if fault != nil {
			return fault, ctx.Err()
		}
		if left, err = c.store(ctx, part{q, left}, block, throttled); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// store writes a block that was read for a part, and returns the part's remaining positions. It notes if wanted messages
// had left the queue before they were read.
func (c *backupJob) store(ctx context.Context, p part, block snapshot.Block, throttled bool) (left snapshot.Set, err error) {
	q := p.of
	var stored []archive.Block
	if len(block.Positions) > 0 {
		b, err := c.writer.Add(q.ID, q.Term, block)
		snapshot.Recycle(block.Data)
		if err != nil {
			return nil, err
		}
		stored = append(stored, b)
	}
	covered := snapshot.Between(0, block.Next)
	gone := covered.Intersect(p.positions).Count() > block.Positions.Count()
	q.mu.Lock()
	q.blocks, q.gone = append(q.blocks, stored...), q.gone || gone
	q.mu.Unlock()
	c.meter.advance(block.Positions.Count())
	if throttled {
		err = c.meter.throttle(ctx, len(block.Data))
	}
	return p.positions.Without(covered), err
}

// read fetches the block that begins with the first of the positions, in as many pieces as it has.
func (c *backupJob) read(ctx context.Context, q *source, positions snapshot.Set) (block snapshot.Block, _ error) {
	r := snapshot.ReadRequest{Address: snapshot.Address{Node: q.reader.Node, Session: c.session}, Target: q.target(), Positions: positions}
	for {
		var piece snapshot.Block
		r.MaxBytes = c.cluster.batchSize.piece(r.Offset)
		began := time.Now()
		err := c.cluster.at(ctx, r.Node, func(ctx context.Context, n admin.Node) (err error) {
			piece, err = admin.BackupRead.Ask(ctx, n, r)
			return err
		})
		c.cluster.batchSize.adapt(time.Since(began), len(piece.Data), err)
		switch {
		case timedOut(err) && r.Offset > 0 && c.cluster.batchSize.piece(r.Offset) < r.MaxBytes:
			continue // the network has slowed down: retry with a smaller piece, and keep the data so far
		case err != nil:
			return block, err
		// An answer is refused if it makes no progress, which would repeat forever, or if it announces an oversized block.
		case r.Offset == 0 && (piece.Next <= positions.First() || piece.Size > snapshot.MaxBlock), r.Offset > 0 && len(piece.Data) == 0:
			return block, errAnswer
		case r.Offset == 0:
			block = piece
		default:
			block.Data = append(slices.Grow(block.Data, block.Size-r.Offset), piece.Data...)
		}
		r.Offset = len(block.Data)
		if r.Offset >= block.Size {
			q.noteDamage(block.Damaged)
			return block, nil
		}
	}
}
