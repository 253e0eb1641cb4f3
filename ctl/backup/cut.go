package backup

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/dataplane/mirror/snapshot"
)

// This file takes the cut, which makes a backup consistent across queues (docs/design/backup.md, The cut). First the nodes watch every
// queue: they keep the messages that are removed from it. Only then is each queue marked: its current end is recorded. So one moment lies
// between watch and mark for every queue. A message that moves between queues is in some queue at that moment, because it reaches its
// target before it leaves its source. The backup takes every message that a queue held between its watch and its mark.

const (
	// maxListings is how often the cut looks for new queues.
	maxListings = 5
	// cutsForDeletions is how often the cut is repeated because of deleted queues that are not known to pass messages on. A short-lived
	// shovel may have moved their messages, but most such queues were only consumed.
	cutsForDeletions = 4
)

var (
	errMoved      = errors.New("messages left the queue faster than they could be read; raise --max-rate, or back up at a quieter time")
	errCopyLeft   = errors.New("the copy that was read has left the queue's ring")
	errDeleted    = errors.New("the queue was deleted while it passed messages on")
	errKeepComing = errors.New("queues that pass messages on are declared faster than they can be watched")
)

// cut watches and marks all queues, reads what is still lacking, and saves the definitions. Afterwards either each queue
// has the blocks of the backup, or some queue has a fault and the cut must be repeated. With last, it is completed for the
// other queues despite faults.
func (c *backupJob) cut(ctx context.Context, b *archive.Backup, last bool) error {
	earlier, err := exportCatalog(ctx, c.cluster)
	if err != nil {
		return err
	}
	defer c.unwatch(ctx)
	c.moment = time.Now()
	if err := c.watch(ctx, b); err != nil || c.anyFault() && !last {
		return err
	}
	queues := c.readable()
	if err := c.mark(ctx, queues); err != nil {
		return err
	}
	// Queues that pass messages on come first and are not throttled: the nodes keep their removed messages only up to a limit.
	for _, moves := range []bool{true, false} { // Moves: the queue dead-letters, holds delayed messages, or feeds a shovel
		some := slices.DeleteFunc(slices.Clone(queues), func(q *source) bool { return q.Moves != moves })
		if _, err := c.copy(ctx, some, !moves); err != nil {
			return err
		}
	}
	if err := c.saveDefinitions(ctx, b, earlier); err != nil {
		return err
	}
	return c.validateCut(ctx, b, queues)
}

// anyFault reports whether a queue that is not given up has a fault, that is, a failure that a later cut may overcome.
func (c *backupJob) anyFault() bool {
	return slices.ContainsFunc(c.readable(), func(q *source) bool { return q.fault != nil })
}

// watch has the nodes watch all queues, and lists the queues again until it finds no new one. That last listing is the
// moment of the cut. After maxListings, only a new queue that passes messages on is a fault.
func (c *backupJob) watch(ctx context.Context, b *archive.Backup) error {
	added := c.readable()
	for listings := 0; ; listings++ {
		if err := c.survey(ctx, added, true); err != nil { // true: the nodes begin to watch
			return err
		}
		if listings > 0 && len(added) == 0 {
			return nil
		}
		if listings == maxListings {
			if i := slices.IndexFunc(added, func(q *source) bool { return q.Moves }); i >= 0 {
				added[i].fail(errKeepComing)
			}
			return nil
		}
		now, err := c.listQueues(ctx, b)
		if err != nil {
			return err
		}
		maps.DeleteFunc(c.queues, func(id uint64, _ *source) bool { _, exists := now[id]; return !exists })
		added = nil
		for id, record := range now {
			if c.queues[id] == nil && c.add(record).missing() == "" {
				added = append(added, c.queues[id])
			}
		}
	}
}

// mark records where each queue ends, and adds the messages that have arrived since the watch to those that the backup needs.
func (c *backupJob) mark(ctx context.Context, queues []*source) error {
	return c.askByNode(ctx, queues, func(ctx context.Context, n admin.Node, at snapshot.Address, batch []*source) error {
		marks, err := admin.BackupMark.All(ctx, n, snapshot.MarkRequest{Address: at, Targets: targets(batch)})
		if err == nil && len(marks) != len(batch) {
			err = errAnswer
		}
		if err != nil {
			return err
		}
		for i, q := range batch {
			q.idle = marks[i].DeletedIdle
			if marks[i].Fault != "" {
				q.fail(errors.New(marks[i].Fault))
				continue
			}
			// survey.Held is the set of positions that the backup needs. q.left counts those that have left the queue by the time of the
			// mark.
			q.survey.Held = snapshot.Union(q.survey.Held, snapshot.Between(q.survey.Next, marks[i].Next))
			q.survey.Next, q.idle = marks[i].Next, len(q.survey.Held) == 0
			if wanted, holds := q.survey.Held.Count(), marks[i].Messages; holds != nil {
				q.left = wanted - min(wanted, *holds)
			}
		}
		return nil
	})
}

// validateCut checks against the metadata that the cut is valid. A copy that was read may have left its queue's ring without knowing it yet.
func (c *backupJob) validateCut(ctx context.Context, b *archive.Backup, queues []*source) error {
	now, err := c.listQueues(ctx, b)
	if err != nil {
		return err
	}
	c.cuts++
	c.deleted = nil
	for _, q := range queues {
		record, exists := now[q.ID]
		q.sourcesAfterCut = record.Sources
		switch {
		case !exists:
			c.handleDeleted(q)
		case record.Master != q.reader && !slices.Contains(record.Mirrors, q.reader):
			q.fail(errCopyLeft)
		case q.gone: // a needed message was removed unread; an application can move messages from any queue to another
			q.fail(errMoved)
		}
	}
	return nil
}

// handleDeleted handles a queue that was deleted during the cut. An idle queue is just left out. The messages of any other
// may have moved to a queue that the cut does not cover, so the cut is repeated. After cutsForDeletions cuts, a queue that
// is not known to pass messages on only gets a caveat.
func (c *backupJob) handleDeleted(q *source) {
	switch {
	case q.idle:
		delete(c.queues, q.ID)
	case q.Moves || c.cuts <= cutsForDeletions:
		q.fault = errDeleted
	default:
		delete(c.queues, q.ID)
		c.deleted = append(c.deleted, archive.Name{VHost: q.VHost, Name: q.Name})
	}
}

// unwatch ends the backup's session on the nodes. Errors are ignored, because sessions expire anyway.
func (c *backupJob) unwatch(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = forEachParallel(ctx, nodesAtOnce, slices.Sorted(maps.Keys(c.sessionNodes)), func(ctx context.Context, node string) error {
		_ = c.cluster.at(ctx, node, func(ctx context.Context, n admin.Node) error {
			_, err := admin.BackupEnd.Ask(ctx, n, snapshot.Address{Node: node, Session: c.session})
			return err
		})
		return nil
	})
	clear(c.sessionNodes)
}
