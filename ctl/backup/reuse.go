package backup

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"warren/ctl/backup/archive"
	"warren/dataplane/message"
	"warren/dataplane/snapshot"
)

// earlier are the blocks that the directory has of a queue, by the term in which they were last known to be right.
type earlier map[string][]archive.Block

// loadEarlier finds the blocks that b may use again: for each queue those of its newest backup, and those of interrupted backups.
func (c *creation) loadEarlier(b *archive.Backup) error {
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
		if old.Cluster != b.Cluster || old.FromData {
			continue
		}
		c.dir.Learn(old)
		for _, q := range old.Queues {
			if c.earlier[q.ID] == nil {
				for _, block := range q.Blocks {
					add(q.ID, q.Term, block)
				}
			}
		}
		if old.Complete() && (len(old.VHosts) == 0 || slices.Equal(old.VHosts, b.VHosts)) {
			break
		}
	}
	unfinished, err := c.dir.Unfinished()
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

// reuse gives a queue that was surveyed for the first time those of its earlier blocks that still hold its messages. A cluster that
// was started from old disks gives the same epochs and positions again, so blocks of another term are first compared with the queue.
func (c *creation) reuse(ctx context.Context, q *source) error {
	if q.earlier == nil {
		return nil
	}
	for term, blocks := range q.earlier {
		blocks = slices.DeleteFunc(current(blocks, &q.survey), c.isUnfit)
		if term != q.Term && len(blocks) > 0 {
			same, fault := c.sameHistory(ctx, q, blocks[len(blocks)-1])
			if fault != nil {
				q.fail(fault)
				return ctx.Err()
			}
			if !same {
				blocks = nil
			}
		}
		q.blocks = current(append(q.blocks, blocks...), &q.survey)
		delete(q.earlier, term)
	}
	q.earlier = nil
	return nil
}

// isUnfit reports whether a block lies in a file that is damaged or gone. All messages of such a file are copied again,
// so that it is needed no longer than the older backups are.
func (c *creation) isUnfit(b archive.Block) bool {
	err := c.dir.Check(b, archive.TrustFor)
	if err != nil {
		c.unfit.Store(b.File, err)
	}
	return err != nil
}

// damageNotes names the files for which isUnfit held.
func (c *creation) damageNotes() (notes []string) {
	for _, err := range c.unfit.Range {
		notes = append(notes, fmt.Sprintf("%v; its messages were copied again, and verify names any older backup that needs it", err))
	}
	slices.Sort(notes)
	return notes
}

// sameHistory reports whether the queue holds the last message of a block at the same position.
func (c *creation) sameHistory(ctx context.Context, q *source, b archive.Block) (bool, error) {
	last := snapshot.Between(b.Positions.Last(), b.Positions.Last()+1)
	live, err := c.read(ctx, q, last)
	if err != nil {
		return false, err
	}
	stored, _ := c.dir.Read(b, nil) // a damaged block equals nothing
	encoded := func(data []byte) (one []byte) {
		_ = snapshot.Decode(data, last, func(_ uint64, m message.Message) { one = message.Append(nil, &m) })
		return one
	}
	ours := encoded(stored)
	return ours != nil && bytes.Equal(ours, encoded(live.Data)), nil
}
