package backup

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/dataplane/mirror/snapshot"
)

// earlier holds a queue's blocks from earlier backups in the directory, which a new backup can reuse instead of copying their messages.
// They are keyed by the queue's term in which they were last known to be valid. A term names one master's time in office: its epoch, node
// and incarnation.
type earlier map[string][]archive.Block

// loadEarlier finds the blocks that b may use again: for each queue those of its newest backup, and those of interrupted backups.
func (c *backupJob) loadEarlier(b *archive.Backup) error {
	c.earlier = map[uint64]earlier{}
	add := func(queue uint64, term string, block archive.Block) {
		if c.earlier[queue] == nil {
			c.earlier[queue] = earlier{}
		}
		c.earlier[queue][term] = append(c.earlier[queue][term], block)
	}
	ids, err := c.dir.IDs()
	if err != nil {
		return err
	}
	for _, id := range slices.Backward(ids) {
		old, _, err := c.dir.Load(id)
		if err != nil {
			c.notes = append(c.notes, err.Error())
			continue
		}
		// Blocks are not reused from another cluster's backup, or from one that was made from the data directories of stopped nodes.
		if old.Cluster != b.Cluster || old.FromData {
			continue
		}
		c.dir.AdoptStamps(old) // adopts what that backup knows of the data files' integrity
		c.previous = cmp.Or(c.previous, old)
		for _, q := range old.Queues {
			if c.earlier[q.ID] == nil {
				for _, block := range q.Blocks {
					add(q.ID, q.Term, block)
				}
			}
		}
		// A complete backup that covers b's virtual hosts ends the search, since older backups add nothing. Empty VHosts stands for all.
		if old.Complete() && (len(old.VHosts) == 0 || slices.Equal(old.VHosts, b.VHosts)) {
			break
		}
	}
	unfinished, err := c.dir.UnfinishedFiles()
	for _, name := range unfinished {
		index, err := c.dir.ReadIndex(name)
		if err != nil {
			c.notes = append(c.notes, fmt.Sprintf("a file of an interrupted backup is not used: %v", err))
		}
		for _, s := range index.Blocks {
			if index.Cluster == b.Cluster && s.Term != "" {
				add(s.Queue, s.Term, s.Block)
			}
		}
	}
	return err
}

// reuse runs after a queue's first survey, and adopts those of its earlier blocks that still hold its messages. A cluster that was started
// from old disks assigns the same epochs and positions again, so blocks of another term are first compared with the queue.
func (c *backupJob) reuse(ctx context.Context, q *source, throttled bool) error {
	if q.earlier == nil {
		return nil
	}
	for term, blocks := range q.earlier {
		// current reduces the blocks to the messages that the queue still holds, according to the survey.
		blocks = slices.DeleteFunc(current(blocks, &q.survey), c.inDamagedFile)
		if term != q.Term {
			var fault error
			blocks, fault = c.unchangedBlocks(ctx, q, blocks, throttled)
			if fault != nil {
				q.fail(fault)
				return ctx.Err()
			}
		}
		q.blocks = current(append(q.blocks, blocks...), &q.survey)
		delete(q.earlier, term)
	}
	q.earlier = nil
	return nil
}

// inDamagedFile reports whether a block lies in a damaged or missing file. All messages of such a file are copied again, so that only older
// backups depend on it.
func (c *backupJob) inDamagedFile(b archive.Block) bool {
	err := c.dir.Check(b, archive.VerificationTTL)
	if err != nil {
		c.damagedFiles.Store(b.File, err)
	}
	return err != nil
}

// damageNotes returns a note for each file that inDamagedFile has rejected.
func (c *backupJob) damageNotes() (notes []string) {
	for _, err := range c.damagedFiles.Range {
		notes = append(notes, fmt.Sprintf("%v; its messages were copied again, and verify names any older backup that needs it", err))
	}
	slices.Sort(notes)
	return notes
}

// unchangedBlocks returns the blocks whose messages the queue holds at the same positions. It compares digests of all messages, because a sample
// proves nothing: two histories may end with the same message, such as a heartbeat.
func (c *backupJob) unchangedBlocks(ctx context.Context, q *source, blocks []archive.Block, throttled bool) (same []archive.Block, _ error) {
	var buffer []byte
	for len(blocks) > 0 {
		n := 0
		for size := 0; n < min(len(blocks), snapshot.MaxTargets) && size < partBytes; n++ {
			size += blocks[n].Size
		}
		theirs, err := c.digests(ctx, q, blocks[:n], throttled)
		if err != nil {
			return nil, err
		}
		for i, b := range blocks[:n] {
			ours := snapshot.NewDigest()
			buffer, _ = c.dir.Read(b, buffer) // a damaged block cannot be decoded
			if snapshot.Decode(buffer, b.Positions, ours.Add) == nil && bytes.Equal(ours.Sum(), theirs[i]) {
				same = append(same, b)
			}
		}
		blocks = blocks[n:]
	}
	return same, nil
}

// digests has the node compute a digest of the queue's messages at the positions of each block, so that no message has to
// be transferred for the comparison.
func (c *backupJob) digests(ctx context.Context, q *source, blocks []archive.Block, throttled bool) (sums [][]byte, err error) {
	r, size := snapshot.ReadRequests{Address: snapshot.Address{Node: q.reader.Node, Session: c.session}}, 0
	for _, b := range blocks {
		r.Reads, size = append(r.Reads, snapshot.ReadRequest{Target: q.target(), Positions: b.Positions}), size+b.Size
	}
	err = c.cluster.at(ctx, r.Node, func(ctx context.Context, n admin.Node) (err error) {
		sums, err = admin.BackupDigests.All(ctx, n, r)
		return err
	})
	switch {
	case err == nil && len(sums) != len(blocks):
		err = errAnswer
	case err == nil && throttled && !c.forStandby: // a backup's rate limit also protects the nodes' disks, but a standby's only the network
		err = c.meter.throttle(ctx, size)
	}
	return sums, err
}
