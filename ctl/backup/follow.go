package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"warren/ctl/backup/archive"
)

// closeBehind is the age of the last cut up to which a standby takes the next cut without a copying pass before it. A cut is what all
// queues held at one moment. A copying pass reads the queues' messages ahead of the cut.
const closeBehind = 15 * time.Second

// Round is one of the backups that a standby makes, one after another, to follow its primary.
type Round struct {
	*archive.Backup
	// CutTime is the time just before the cut. If nothing has changed, Backup is that of an earlier round.
	CutTime time.Time
	Notes   []string
	// ObsoleteBytes is how many of the bytes that the previous round wrote were no longer needed by this round.
	ObsoleteBytes int64
}

// Round adds a backup to a standby's directory. With a compactor, it moves the live blocks out of mostly dead files, which the directory's
// next Sweep then removes. If the round takes long, another goroutine calls delayed with the reason.
func (s *Site) Round(ctx context.Context, dir *archive.Dir, o CreateOptions, compactor *archive.Compactor, delayed func(string)) (*Round, error) {
	defer s.cluster.delays.reportDelays(ctx, delayed)()
	if err := s.Refresh(ctx); err != nil {
		return nil, err
	}
	s.cache.EvictUnused() // forgets the cached answers that the last round did not use
	c, b, err := newCreation(s.cluster, dir, o)
	if err != nil {
		return nil, err
	}
	c.forStandby, c.lastCutIsRecent = true, time.Since(s.lastCut) < closeBehind
	s.lastCut = time.Time{} // stays zero unless this round completes
	var outdated int64
	if err = c.run(ctx, b); err == nil {
		c.describe(b)
		outdated = b.ObsoletedBytes(c.previous) // must be computed before a compaction moves blocks
	}
	if _, closing := c.writer.Close(); cmp.Or(err, closing) == nil {
		b, err = c.commitRound(ctx, b, compactor)
	} else {
		err = cmp.Or(err, closing)
	}
	if err != nil {
		left := c.dropUnusableFiles(err)
		if archive.IsFull(err) {
			err = fmt.Errorf("the disk of %s is full; the last cut stays until there is room: %w", dir.Path(), syscall.ENOSPC)
		}
		return nil, errors.Join(err, left)
	}
	if b.Complete() {
		s.lastCut = c.moment
	}
	return &Round{Backup: b, CutTime: c.moment, Notes: append(c.notes, c.damageNotes()...), ObsoleteBytes: outdated}, nil
}

// commitRound compacts the directory if asked to, and writes the round's manifest. If nothing has changed since the
// previous backup, it returns that one instead.
func (c *backupJob) commitRound(ctx context.Context, b *archive.Backup, compactor *archive.Compactor) (*archive.Backup, error) {
	if compactor != nil {
		// If the disk has no room for the compaction, the cut is still valid, and committing it may free space.
		if err := compactor.Compact(ctx, c.writer, b); archive.IsFull(err) {
			c.notes = append(c.notes, "the disk has no room to compact the directory")
		} else if err != nil {
			return nil, err
		}
	}
	// Recheck verifies that the backup's data files, new and earlier ones, are still intact.
	if err := c.writer.Recheck(b); err != nil {
		return nil, err
	}
	if c.previous != nil && b.SameAs(c.previous) {
		return c.previous, nil
	}
	return b, c.dir.Commit(b)
}

// dropUnusableFiles removes the data files of a failed round on which the next round cannot build, or all of them if the disk is
// full. Rounds that fail again and again would otherwise fill the disk.
func (c *backupJob) dropUnusableFiles(cause error) error {
	if len(c.queues) == 0 && !archive.IsFull(cause) {
		return nil
	}
	useful := map[string]bool{}
	for _, q := range c.queues {
		blocks := q.blocks
		for _, more := range q.earlier {
			blocks = append(blocks, more...)
		}
		for _, b := range blocks {
			useful[b.File] = !archive.IsFull(cause)
		}
	}
	return c.dir.DropUnfinished(useful)
}

// skipFirstPass reports whether a standby's round can take its first cut without a copying pass, because the previous round is recent and no
// master has changed. It then sets for each queue the position from which the nodes have to keep messages. It returns true at most once.
func (c *backupJob) skipFirstPass() bool {
	if !c.lastCutIsRecent || c.previous == nil {
		return false
	}
	c.lastCutIsRecent = false
	for _, was := range c.previous.Queues {
		if q := c.queues[was.ID]; q != nil && q.Term != was.Term {
			return false
		}
	}
	for _, was := range c.previous.Queues {
		if q := c.queues[was.ID]; q != nil && len(was.Blocks) > 0 {
			q.from = was.Next // the previous round has read all positions below its Next
		}
	}
	return true
}
